/** The unions in a CRD's schema. JSON has the value of one alternative, and protobuf a message with a field for each. */
type Fields = Readonly<Record<string, unknown>>;

interface Union {
  readonly toJson: (fields: Fields) => unknown;
  readonly toFields: (json: unknown) => Fields;
}

export const apiextensionsPackage = 'k8s.io.apiextensions_apiserver.pkg.apis.apiextensions.v1';

function schemaOrList(list: string): Union {
  return {
    toJson: (fields) => fields[list] ?? fields['schema'],
    toFields: (json) => (Array.isArray(json) ? { [list]: json } : { schema: json }),
  };
}

/** By message name. */
export const schemaUnions: Readonly<Record<string, Union>> = {
  [`${apiextensionsPackage}.JSONSchemaPropsOrArray`]: schemaOrList('jSONSchemas'),
  [`${apiextensionsPackage}.JSONSchemaPropsOrStringArray`]: schemaOrList('property'),
  [`${apiextensionsPackage}.JSONSchemaPropsOrBool`]: {
    toJson: ({ schema, allows }) => schema ?? allows ?? false,
    toFields: (json) => (typeof json === 'boolean' ? { allows: json } : { allows: true, schema: json }),
  },
};
