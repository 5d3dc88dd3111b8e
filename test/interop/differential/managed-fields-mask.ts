interface Entry {
  readonly manager?: string;
  readonly operation?: string;
  readonly apiVersion?: string;
  readonly subresource?: string;
  readonly time?: string;
  readonly fieldsType?: string;
  readonly fieldsV1?: Fields;
}

interface Fields {
  readonly [element: string]: Fields;
}

/** Every field that is in the set, marked as such, so that sets differ where their members do. */
function marked(fields: Fields): unknown {
  const withSelf = Object.keys(fields).length === 0 ? { '.': {} } : fields;
  const entries = Object.entries(withSelf);
  return Object.fromEntries(entries.map(([element, below]) => [element, element === '.' ? 'owned' : marked(below)]));
}

/** Keys the entries by manager, operation and version. Their order depends on timestamps, which are not compared. */
export function maskManagedFields(entries: unknown): unknown {
  if (!Array.isArray(entries)) return entries;
  return Object.fromEntries(
    (entries as readonly Entry[]).map(
      ({ manager, operation, apiVersion, subresource, time, fieldsType, fieldsV1 = {} }) => [
        [manager, operation, apiVersion, subresource].filter((each) => each !== undefined).join(' '),
        { fieldsType, time: typeof time, fields: marked(fieldsV1) },
      ],
    ),
  );
}
