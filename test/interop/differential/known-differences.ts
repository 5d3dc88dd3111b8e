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
    reason:
      'Kubernetes 1.36 has no types for autoscaling/v2beta1 (kubernetes/kubernetes#135615), so it cannot convert such a patch.',
    why: 'newer',
    at: /^(outcome|message|headers\.warning)$/u,
    request: /^versions: HorizontalPodAutoscaler v[12] as autoscaling\/v2beta1$/u,
  },
  {
    reason: 'Each server reports its own version and build.',
    why: 'choice',
    at: /^body\.(minor|git\w+|goVersion|compiler|buildDate|emulation\w+|minCompatibility\w+)$/u,
  },
  {
    reason: 'MutatingAdmissionPolicies are stable since 1.36.',
    why: 'newer',
    at: /\.versions$/u,
    request: /^parts: aggregated discovery$/u,
    ours: /"mutatingadmissionpolicies"/u,
  },
  {
    reason: 'The name of a Service is a DNS-1123 label since 1.36.',
    why: 'newer',
    at: /^message$/u,
    request: /^services: create with a bad name$/u,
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
    reason: 'The status and conditions of a CRD have an observedGeneration since 1.36.',
    why: 'newer',
    at: /[.:]observedGeneration$/u,
    request: /^(custom|rules|crd \w+): /u,
    upstream: /^null$/u,
  },
  {
    reason: 'The ranges of the numeric formats are enforced since 1.36.',
    why: 'newer',
    at: /^outcome$/u,
    request: /^crd formats: create with a large (int32|float)$/u,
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

const chance: readonly KnownDifference[] = [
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
      'Kubernetes 1.34 panics and closes the connection when a JSON Patch tests a missing field without a value. naru refuses the patch.',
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
  ...chance,
  ...optionsAndPatches,
];
