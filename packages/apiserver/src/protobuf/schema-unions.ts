/** The unions in a CRD's schema. JSON has the value of one alternative, and protobuf a message with a field for each. */
type Fields = Readonly<Record<string, unknown>>;

interface Union {
  readonly toJson: (fields: Fields) => unknown;
  /** The field for a JSON value of this form, and the JSON of other fields that it implies. */
  readonly fieldOf: (form: 'schema' | 'list' | 'boolean') => { readonly field: string; readonly implied?: Buffer };
}

function schemaOrList(list: string): Union {
  return {
    toJson: (fields) => fields[list] ?? fields['schema'],
    fieldOf: (form) => ({ field: form === 'list' ? list : 'schema' }),
  };
}

const allows = Buffer.from('{"allows":true}');

/** By message name. */
export const schemaUnions: Readonly<Record<string, Union>> = {
  'apiextensions.v1.JSONSchemaPropsOrArray': schemaOrList('jSONSchemas'),
  'apiextensions.v1.JSONSchemaPropsOrStringArray': schemaOrList('property'),
  'apiextensions.v1.JSONSchemaPropsOrBool': {
    toJson: (fields) => fields['schema'] ?? fields['allows'] ?? false,
    fieldOf: (form) => (form === 'boolean' ? { field: 'allows' } : { field: 'schema', implied: allows }),
  },
};
