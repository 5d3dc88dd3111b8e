interface KnownFinding {
  readonly reason: string;
  readonly finding: RegExp;
}

/** Changes of later versions, and differences that the compatibility page or the API server's README lists. */
export const knownFindings: readonly KnownFinding[] = [
  {
    reason: 'Since 1.37, a HorizontalPodAutoscaler has a generation.',
    finding: /^HorizontalPodAutoscaler\b.* => stored metadata\.generation: naru \d+, upstream as sent$/u,
  },
  {
    reason: 'Since 1.37, a CSINode has a status.',
    finding: /^CSINode\b.* => stored status: naru \{\}, upstream as sent$/u,
  },
  {
    reason: 'Upstream counts a field that it drops as a change of the spec.',
    finding:
      /^ResourceSlice\b.*\]\.(bools|ints|strings|versions)\b.* => stored metadata\.generation: naru 1, upstream 2$/u,
  },
  {
    reason: 'naru warns about a field that it drops or does not implement.',
    finding: / => only naru warns: ".*: has no effect: /u,
  },
  {
    reason:
      "Upstream's warning about repeated owners says that admission came first, and the status of a CRD's subresources is a struct.",
    finding: /warns: "(\.metadata\.ownerReferences contains duplicate|unknown field .*subresources\.status\.)/u,
  },
  {
    reason: "Since 1.37, the range of a capacity's request policy must not be negative.",
    finding: /^ResourceSlice\b.*\.validRange\.(min|step) = "-1" => only naru refuses/u,
  },
  {
    reason: "Since 1.38, a device's node selector has only one term.",
    finding:
      /^ResourceSlice\b.* spec\.devices\[0\]\.nodeSelector\.nodeSelectorTerms = \[\{.*\},\{.* => only naru refuses/u,
  },
  {
    reason:
      'Upstream refuses an empty list or map in these fields in JSON, though not in protobuf. naru treats it as unset, so that manifests that earlier releases accepted keep working.',
    finding:
      /\.(metadata\.finalizers|overhead|resources\.claims|supplementalGroups|ephemeralContainers\[0\]\.[\w.]+) = (\[\]|\{\}) => only upstream refuses/u,
  },
];
