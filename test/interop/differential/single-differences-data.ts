/**
 * Differences that no rule explains, by request and location, each under its reason. The test fails on an entry that no longer
 * differs. Every entry needs a reason.
 */
export const singleDifferences: ReadonlySet<string> = new Set([
  // Upstream reports the invalid IP address twice, naru once.
  'endpoints: create with an address that is no address @ message',
  // Both refuse the media type. Only naru adds the deprecation warning for Endpoints.
  'endpoints: patch that is JSON only @ headers.warning',
  // Upstream prints the labels sorted by key, naru in insertion order.
  'jobs.batch: create with a selector of its own @ message',
  // Both return 404 for the missing Node. Upstream's message calls it a pod.
  'pods: a budget that allows nothing @ message',
  // Upstream treats a request without credentials as system:anonymous (403). In naru, anonymous access is off by default (401).
  'access: nobody gets pods @ outcome',
  // Both return 500: upstream as plain text, naru as a Status.
  'access: groups without a user @ outcome',
  // Only naru sets this header on the response of a single health check.
  'server: /healthz/ping @ headers.x-content-type-options',
  // Upstream refuses HEAD with 405. naru handles it like GET, as earlier releases did, so existence checks keep working.
  'server: head of a collection @ outcome',
  // Both return 500. Upstream names the path of the value, naru the Go struct field.
  'server: apply a bad type @ message',
  // If no manager owns the replicas, upstream attributes them to before-first-apply and returns 409 unless the apply is forced.
  // naru applies the Scale, as earlier releases did, so clients that scale this way keep working.
  'apply: the scale @ outcome',
  // Upstream fails with 500 on this valid apply of a custom resource's Scale. naru applies it.
  'crd herds: apply the scale @ outcome',
  // In the conflict, upstream names the Scale's API version, and naru that of the custom resource.
  'crd herds: apply the scale with a conflict @ message',
  // Both refuse the object. Only upstream also warns about its unknown fields.
  'custom: create a thing of another version @ headers.warning',
  // Both return 404 for a resource that is not served: upstream as plain text, naru as a Status.
  'custom: things without definition @ outcome',
  'crd relics: list v3 @ outcome',
  // Upstream ignores the query of a DELETE that has a body, and so deletes the object. naru makes the dry run that was asked for.
  'options: get after that dry run @ outcome',
  // Both accept the patch. Upstream also warns about status.currentMetrics, which it serializes as null.
  'versions: HorizontalPodAutoscaler v2 as autoscaling/v1 @ headers.warning',
  // Both accept the patch. Only upstream warns that subjects had no apiGroup in that version.
  'versions: RoleBinding v1 as rbac.authorization.k8s.io/v1alpha1 @ headers.warning',
  'versions: ClusterRoleBinding v1 as rbac.authorization.k8s.io/v1alpha1 @ headers.warning',
  // Upstream names the policy variable whose evaluation failed. naru gives only the cause.
  'rules: what has no size @ message',
  // Upstream names the JSON Patch operation that failed. naru gives a generic message.
  'mutations: a ConfigMap by failing @ message',
]);

/** Further differences that occur only in protobuf. */
export const protobufDifferences: ReadonlySet<string> = new Set([
  // Upstream quotes the absent list of versions as null, naru as [].
  'custom: create a definition without versions @ message',
]);
