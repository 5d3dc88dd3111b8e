/** The unions in a CRD's schema. JSON has the value of one alternative, and protobuf a message with a field for each. */
type Fields = Readonly<Record<string, unknown>>;

interface Union {
  readonly toJson: (fields: Fields) => unknown;
  readonly toFields: (json: unknown) => Fields;
}

function schemaOrList(list: string): Union {
  return {
    toJson: (fields) => fields[list] ?? fields['schema'],
    toFields: (json) => (Array.isArray(json) ? { [list]: json } : { schema: json }),
  };
}

/** By message name. */
export const schemaUnions: Readonly<Record<string, Union>> = {
  'apiextensions.v1.JSONSchemaPropsOrArray': schemaOrList('jSONSchemas'),
  'apiextensions.v1.JSONSchemaPropsOrStringArray': schemaOrList('property'),
  'apiextensions.v1.JSONSchemaPropsOrBool': {
    toJson: ({ schema, allows }) => schema ?? allows ?? false,
    toFields: (json) => (typeof json === 'boolean' ? { allows: json } : { allows: true, schema: json }),
  },
};
