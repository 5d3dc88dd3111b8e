import type { KnownDifference } from './known-difference.ts';

/** Effects of Go's structs, zero values and printers. */
const go: readonly KnownDifference[] = [
  {
    reason:
      'In messages, upstream prints a value with the field names and zero values of its internal Go type. naru prints the API object.',
    why: 'go',
    at: /^message$/u,
    upstream: /value: [[{]+[^:]*\\"[A-Z][A-Za-z]+\\":/u,
  },
  {
    reason:
      'For a change to an immutable spec, upstream’s message has a diff of internal Go types. naru’s does not have that diff.',
    why: 'go',
    at: /^message$/u,
    upstream: /\\n@@ -\d+,\d+ /u,
  },
  {
    reason:
      'Upstream omits a DaemonSet’s template generation annotation from Table and metadata-only responses. naru includes it.',
    why: 'go',
    at: /metadata\.annotations$/u,
    request: /^daemonsets\.apps: (get|list|watch) (as Table|metadata)$/u,
    upstream: /^null$/u,
  },
  {
    reason: 'Upstream validates some kinds twice and repeats the causes. naru lists each cause once.',
    why: 'go',
    at: /^body\.details\.causes$/u,
  },
  {
    reason: 'The servers order the fields of a YAML response differently.',
    why: 'go',
    at: /^body$/u,
    request: /^server: (discovery as YAML|an answer of YAML)$/u,
  },
  {
    reason: 'Each server quotes the error of its own parser.',
    why: 'choice',
    at: /^message$/u,
    request:
      /^(server: (YAML with a tab|JSON that goes on|apply what is no YAML|patch that is no list|patch of bad JSON|patch strategic and bad|a page of a bad token|a list of a bad version)|secrets: create with docker config that is not JSON)$/u,
  },
];

const tables: readonly KnownDifference[] = [
  {
    reason: 'Upstream describes every Table column. naru describes only the name column, and more briefly.',
    why: 'lacking',
    at: /columnDefinitions\[\d+\]\.description$/u,
  },
];

const behaviour: readonly KnownDifference[] = [
  {
    reason:
      'For an unsupported media type, upstream’s router gives only the status text. naru lists the accepted types.',
    why: 'choice',
    at: /^message$/u,
    upstream: /(406: Not Acceptable|415: Unsupported Media Type)/u,
  },
  {
    reason:
      'Upstream gives a new claim another resourceVersion when it is applied again, although its content stays the same. naru writes nothing.',
    why: 'choice',
    at: /^body(\.metadata\.resourceVersion)?$/u,
    request:
      /^persistentvolumeclaims: (apply (again|with force|less)|delete what was applied|watch all that happened)$/u,
  },
  {
    reason: 'Each server reports its own version and build.',
    why: 'choice',
    at: /^body\.(minor|git\w+|goVersion|compiler|buildDate|emulation\w+|minCompatibility\w+)$/u,
  },
  {
    reason: 'The servers list different health checks and diagnostic paths.',
    why: 'choice',
    at: /^body\.paths$/u,
    request: /^server: \/$/u,
  },
];

const rules: readonly KnownDifference[] = [
  {
    reason:
      'Each server quotes the error of its own CEL compiler. naru adds an excerpt of the source only to a parse error.',
    why: 'choice',
    at: /^message$/u,
    upstream: /(compilation failed: ERROR: <input>|must evaluate to bool but got)/u,
  },
  {
    reason: 'Upstream sends an empty `continue` in a list of custom resources. naru omits it.',
    why: 'choice',
    at: /^body\.metadata\.continue$/u,
    request: /^(custom|rules|crd \w+): /u,
  },
];

const definitions: readonly KnownDifference[] = [
  {
    reason:
      'naru sets the observedGeneration of a CRD’s status and conditions. Upstream has the fields, but leaves them empty.',
    why: 'choice',
    at: /[.:]observedGeneration$/u,
    request: /^(custom|rules|crd \w+): /u,
    upstream: /^null$/u,
  },
  {
    reason: 'Upstream reports a number that is no integer twice, the second time by its format.',
    why: 'go',
    at: /^message$/u,
    ours: /in body must be of type integer: /u,
    upstream: /Checked value must be of type integer/u,
  },
  {
    reason: 'Upstream names the Go types of a float that is too large for an integer.',
    why: 'go',
    at: /^message$/u,
    ours: /in body must be of type integer: .+number/u,
    upstream: /in body must be of type int64: .+float64/u,
  },
  {
    reason: 'The servers name different Go types and fields in these decoding errors.',
    why: 'go',
    at: /^message$/u,
    request: /^crd (drafts: a wrongly typed keyword in items|herds: put too large a scale)$/u,
  },
  {
    reason:
      'In OpenAPI, upstream has special descriptions for the apiVersion and kind of an embedded resource. naru uses the usual ones.',
    why: 'choice',
    at: /\.pod\.properties\.(apiVersion|kind)\.description$/u,
  },
  {
    reason: 'Upstream can compress the OpenAPI v2 document, and says so in Vary. naru does not compress it.',
    why: 'lacking',
    at: /^headers\.vary$/u,
    request: /^crd \w+: OpenAPI/u,
  },
];

/** Changes of Kubernetes 1.37 that the oracle has no feature gate for. */
const newer: readonly KnownDifference[] = [
  {
    reason: 'A HorizontalPodAutoscaler has a generation (kubernetes/kubernetes#138228).',
    why: 'newer',
    at: /metadata\.generation$/u,
    request: /horizontalpodautoscaler/iu,
    upstream: /^null$/u,
  },
  {
    reason: 'A CSINode has a status, whose only field is alpha (kubernetes/kubernetes#140194).',
    why: 'newer',
    at: /\.status$/u,
    request: /csinode/iu,
    ours: /^\{\}$/u,
  },
  {
    reason:
      'Pod-level resources are completed after admission, so nobody owns the result (PodLevelResourcesFixDefaulting).',
    why: 'newer',
    at: /^body\.metadata\.managedFields\..*f:spec\.f:resources\./u,
    request: /pod-level/u,
  },
  {
    reason: 'The oracle serves the newly stable kinds in beta versions.',
    why: 'newer',
    at: /^body\.items\[\d+\]\.versions/u,
    request: /^parts: aggregated discovery$/u,
    upstream: /v1beta\d/u,
  },
  {
    reason: 'A PodCertificateRequest of v1 always needs its stub (kubernetes/kubernetes#139579).',
    why: 'newer',
    at: /^message$/u,
    upstream: /exactly one of \(stubPKCS10Request\)/u,
  },
  {
    reason:
      'An apply that empties a map or list of a custom resource sets it to null. Only 1.36.0 to 1.36.2 differ (kubernetes/kubernetes#140294).',
    why: 'newer',
    at: /^(outcome|body\.spec)/u,
    request: /^crd blanks: apply (empty|null) (nullable|strict|map|list)/u,
  },
];

const chance: readonly KnownDifference[] = [
  {
    reason: 'Upstream lists Events from etcd, where its own controllers may have added one.',
    why: 'go',
    at: /^body\.metadata\.continue$/u,
    request: /^events(\.events\.k8s\.io)?: list a page$/u,
    sometimes: true,
  },
  {
    reason:
      'On either server, the CRD finalizer owns this time only if it runs in a later second than the deletion that first set it.',
    why: 'go',
    at: /managedFields\..*\{"type":"Terminating"\}\.f:lastTransitionTime$/u,
    request: /^crd embers: /u,
    sometimes: true,
  },
  {
    reason: 'If several bindings apply, upstream reports them in the random order of a Go map.',
    why: 'go',
    at: /^body\.status\.(reason|nonResourceRules)/u,
    request: /^access: (may eve get the version|what may I)/u,
    sometimes: true,
  },
  {
    reason: 'Upstream lists apply conflicts in the random order of a Go map. naru sorts them.',
    why: 'go',
    at: /^(message|body\.(message|details\.causes\[\d+\]\.(field|message)))$/u,
    request:
      /^(server: apply a conflict of two|apply: that condition of a pod otherwise|[\w.]+: apply against another manager)$/u,
    sometimes: true,
  },
  {
    reason:
      'Upstream sometimes sends an ERROR event on a watch without a resourceVersion, when its cache lags behind the store.',
    why: 'go',
    at: /^body\[\d+\]\./u,
    request: /^server: a watch without a version$/u,
    sometimes: true,
  },
];

const optionsAndPatches: readonly KnownDifference[] = [
  {
    reason:
      'Both refuse a patch that removes apiVersion. Upstream also warns that metadata, spec and status are unknown fields.',
    why: 'go',
    at: /^headers\.warning$/u,
    request: /^patches: merge +\{"apiVersion":null/u,
  },
  {
    reason: 'When a patched object cannot be decoded, naru quotes the patch. Upstream quotes the object or a Go map.',
    why: 'go',
    at: /^message$/u,
    ours: /is invalid: patch: Invalid value/u,
    upstream: /is invalid: patch: Invalid value/u,
  },
  {
    reason: 'naru quotes a number outside int64 as the nearest float. Upstream quotes its digits.',
    why: 'go',
    at: /^message$/u,
    ours: /cannot unmarshal number -?9223372036854776000 /u,
  },
  {
    reason:
      'Upstream panics and closes the connection when a JSON Patch tests a missing field without a value. naru refuses the patch.',
    why: 'go',
    at: /^outcome$/u,
    request: /^patches: json +\[\{"op":"test","path":"[^"]+none"\}\]$/u,
  },
];

export const knownDifferences: readonly KnownDifference[] = [
  ...go,
  ...tables,
  ...behaviour,
  ...rules,
  ...definitions,
  ...newer,
  ...chance,
  ...optionsAndPatches,
];
