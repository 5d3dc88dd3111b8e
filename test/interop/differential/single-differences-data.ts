/**
 * Differences that no rule explains, each by its request and place, under its reason. Whoever makes one go away deletes its
 * line, as the test demands; none may be added without a reason.
 */
export const singleDifferences: ReadonlySet<string> = new Set([
  // Upstream says twice that an address is none.
  'endpoints: create with an address that is no address @ message',
  // Upstream’s router refuses what comes in the wrong form before anybody warns.
  'endpoints: patch that is JSON only @ headers.warning',
  // The label of a Namespace’s name is a default, before it has a name.
  'namespaces: create with a generated name @ body.metadata.managedFields.corpus Update v1.fields.f:metadata.f:labels.f:kubernetes.io/metadata.name',
  // Go prints an empty list as [] and an absent one as null. Decoding here makes them the same.
  'custom: create a definition without versions @ message',
  // Go prints maps in the order of their keys.
  'jobs.batch: create with a selector of its own @ message',
  // Upstream names the resource of the request instead of the one that is not there.
  'pods: a budget that allows nothing @ message',
  // Upstream cuts the grace of a Pod before it deletes it, and watchers see both.
  'pods: watch its life @ body',
  // What an update lets go is answered with the revision of its deletion.
  'limits: finalize the namespace @ body.metadata.resourceVersion',
  'custom: let the thing go @ body.metadata.resourceVersion',
  'crd embers: release the object @ body.metadata.resourceVersion',
  'crd embers: release the CRD @ body.metadata.resourceVersion',
  // Callers without credentials are nobody by default, and not system:anonymous, but for paths about health.
  'access: nobody gets pods @ outcome',
  // Groups without a user are the client’s fault.
  'access: groups without a user @ outcome',
  // One health check by its name says nothing of its form.
  'server: /healthz/ping @ headers.x-content-type-options',
  // HEAD is answered as GET is.
  'server: head of a collection @ outcome',
  // Lengths are counted in bytes, and 1.36 says so.
  'server: a long name @ message',
  // A resourceVersion that is no number is the client’s fault.
  'server: a get of a bad version @ outcome',
  'server: a watch of a bad version @ outcome',
  // What an apply makes is decoded strictly before anything else: a type that is wrong is a 400.
  'server: apply a bad type @ outcome',
  // Replicas that nobody owns can be applied by a Scale: upstream makes an earlier owner up.
  'apply: the scale @ outcome',
  // Kubernetes 1.34 fails to apply the Scale of a custom resource (500), and names the Scale's version in a conflict.
  'crd herds: apply the scale @ outcome',
  'crd herds: apply the scale with a conflict @ message',
  // Unknown fields of an object in another version are not reported.
  'custom: create a thing of another version @ headers.warning',
  // A path that is not served gets a 404 Status instead of plain text.
  'custom: things without definition @ outcome',
  'crd relics: list v3 @ outcome',
  // Tokens are not stored: they have no metadata of their own.
  'custom: a token @ body.metadata.uid',
  'custom: a token @ body.metadata.creationTimestamp',
  'custom: a token @ body.metadata.managedFields',
  // An expression that fails says why, and not in which variable.
  'rules: what has no size @ message',
  // A container that is not there is not looked into.
  'parts: resize a container that is not there @ message',
  // Upstream says which operation of a JSON patch does not apply.
  'mutations: a ConfigMap by failing @ message',
]);
