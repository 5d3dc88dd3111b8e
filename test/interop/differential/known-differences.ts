import type { KnownDifference } from './known-difference.ts';

/** What Go's structs, zeros and printers make of an object. */
const go: readonly KnownDifference[] = [
  {
    reason: 'Values in messages are printed with the names of fields of Go’s internal types, and with all their zeros.',
    why: 'go',
    at: /^message$/u,
    upstream: /value: [[{]+[^:]*\\"[A-Z][A-Za-z]+\\":/u,
  },
  {
    reason: 'What changed in a spec that may not change is a diff of Go’s internal types.',
    why: 'go',
    at: /^message$/u,
    upstream: /\\n@@ -\d+,\d+ /u,
  },
  {
    reason: 'The annotation of a DaemonSet’s template is made by a conversion that metadata does not pass.',
    why: 'go',
    at: /metadata\.annotations$/u,
    request: /^daemonsets\.apps: (get|list|watch) (as Table|metadata)$/u,
    upstream: /^null$/u,
  },
  {
    reason: 'Some strategies validate twice, which only says the same causes twice.',
    why: 'go',
    at: /^body\.details\.causes$/u,
  },
  {
    reason: 'The order of fields of YAML.',
    why: 'go',
    at: /^body$/u,
    request: /^server: (discovery as YAML|an answer of YAML)$/u,
  },
  {
    reason: 'Errors of parsers of JSON and YAML are in the words of ours.',
    why: 'choice',
    at: /^message$/u,
    request:
      /^(server: (YAML with a tab|JSON that goes on|apply what is no YAML|patch that is no list|patch of bad JSON|patch strategic and bad|a page of a bad token|a list of a bad version)|secrets: create with docker config that is not JSON)$/u,
  },
];

const tables: readonly KnownDifference[] = [
  {
    reason: 'Columns have no description but the name’s, which is short: clients show the names of columns only.',
    why: 'lacking',
    at: /columnDefinitions\[\d+\]\.description$/u,
  },
];

const ownership: readonly KnownDifference[] = [
  {
    reason: 'What is owned by a Scale is owned since some time, which upstream loses.',
    why: 'choice',
    at: /managedFields\.\w+ Update \S+ scale\.time$/u,
    upstream: /^"undefined"$/u,
  },
];

const behaviour: readonly KnownDifference[] = [
  {
    reason:
      'Negotiation of bodies: upstream’s router refuses before the handler does, which would say what is accepted.',
    why: 'choice',
    at: /^message$/u,
    upstream: /(406: Not Acceptable|415: Unsupported Media Type)/u,
  },
  {
    reason: 'A dry run answers with the resourceVersion that it was given.',
    why: 'lacking',
    at: /^body\.metadata\.resourceVersion$/u,
    request: /: create with a resourceVersion$/u,
  },
  {
    reason: 'The stores are at other revisions.',
    why: 'choice',
    at: /^message$/u,
    ours: /(match the ResourceVersion in record \(|ResourceVersion in object meta: |Too large resource version: \d+, current: )\d+/u,
  },
  {
    reason: 'Applying the same claim again is no change, which upstream takes it for.',
    why: 'choice',
    at: /^body(\.metadata\.resourceVersion)?$/u,
    request:
      /^persistentvolumeclaims: (apply (again|with force|less)|delete what was applied|watch all that happened)$/u,
  },
  {
    reason: 'Messages about Events name the core group, in which they are stored.',
    why: 'lacking',
    at: /^message$/u,
    request: /^events\.events\.k8s\.io: /u,
  },
  { reason: 'The address of the server.', why: 'choice', at: /serverAddress$/u },
  {
    reason: 'Who we are.',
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
  { reason: 'Other health checks are there.', why: 'choice', at: /^body\.paths$/u, request: /^server: \/$/u },
];

const rules: readonly KnownDifference[] = [
  {
    reason: 'What is wrong with an expression is told in the words of our parser, without a picture.',
    why: 'choice',
    at: /^message$/u,
    upstream: /(compilation failed: ERROR: <input>|must evaluate to bool but got)/u,
  },
  {
    reason: 'Lists of custom resources are written as all lists: without what is empty.',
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
    reason: 'Decoding errors name other Go types and fields.',
    why: 'go',
    at: /^message$/u,
    request: /^crd (drafts: a wrongly typed keyword in items|herds: put too large a scale)$/u,
  },
  {
    reason: 'The apiVersion and kind of an embedded resource are described like those of any other object.',
    why: 'choice',
    at: /\.pod\.properties\.(apiVersion|kind)\.description$/u,
  },
  {
    reason: 'The OpenAPI v2 document is not compressed.',
    why: 'lacking',
    at: /^headers\.vary$/u,
    request: /^crd \w+: OpenAPI/u,
  },
];

const chance: readonly KnownDifference[] = [
  {
    reason: 'Which of two bindings allows what both allow is the order of a map.',
    why: 'go',
    at: /^body\.status\.(reason|nonResourceRules)/u,
    request: /^access: (may eve get the version|what may I)/u,
    sometimes: true,
  },
  {
    reason: 'Conflicts with several managers or about several fields come in the order of a map.',
    why: 'go',
    at: /^(message|body\.(message|details\.causes\[\d+\]\.(field|message)))$/u,
    request:
      /^(server: apply a conflict of two|apply: that condition of a pod otherwise|[\w.]+: apply against another manager)$/u,
    sometimes: true,
  },
  {
    reason: 'A watch from now on may begin before upstream’s cache has heard of now.',
    why: 'go',
    at: /^body\[\d+\]\./u,
    request: /^server: a watch without a version$/u,
    sometimes: true,
  },
];

const optionsAndPatches: readonly KnownDifference[] = [
  {
    reason: 'When a patched object cannot be decoded, we quote the patch. Upstream quotes the object or a Go map.',
    why: 'go',
    at: /^message$/u,
    ours: /is invalid: patch: Invalid value/u,
    upstream: /is invalid: patch: Invalid value/u,
  },
  {
    reason: 'Undecodable DeleteOptions are refused with 400, where upstream refuses them with 500.',
    why: 'choice',
    at: /^outcome$/u,
    request: /^options: delete with \{/u,
    ours: /^"400 /u,
    upstream: /^"500 /u,
  },
  {
    reason: 'A number outside int64 is quoted as the nearest float.',
    why: 'go',
    at: /^message$/u,
    ours: /cannot unmarshal number -?9223372036854776000 /u,
  },
  {
    reason: 'Upstream converts the result of a merge patch that names a removed API version. We refuse it.',
    why: 'lacking',
    at: /^outcome$/u,
    request: /^patches: merge .*extensions\/v1beta1/u,
  },
  {
    reason: 'Upstream fails on a merge patch that removes kind and apiVersion. We restore them.',
    why: 'go',
    at: /^outcome$/u,
    request: /^patches: merge .*"kind":null/u,
  },
  {
    reason:
      'The JSON Patch library of 1.34 panics on a test without a value, and ignores a scalar that replaces the document.',
    why: 'go',
    at: /^outcome$/u,
    request: /^patches: json +\[\{"op":("test","path":"[^"]+none"|"replace","path":"","value":1)\}\]$/u,
  },
];

export const knownDifferences: readonly KnownDifference[] = [
  ...go,
  ...tables,
  ...ownership,
  ...behaviour,
  ...rules,
  ...definitions,
  ...chance,
  ...optionsAndPatches,
];
