const NAME_LENGTH_MAX = 255;
/** Longer than any name with a tag and a digest. */
const REFERENCE_LENGTH_MAX = 1024;
const hostLabel = String.raw`[a-zA-Z\d](?:[a-zA-Z\d-]*[a-zA-Z\d])?`;
const registry = String.raw`(?:${hostLabel}(?:\.${hostLabel})*|\[[a-fA-F\d:]+\])(?::\d+)?`;
const component = String.raw`[a-z\d]+(?:(?:[._]|__|-+)[a-z\d]+)*`;
/** `[REGISTRY/]PATH[:TAG][@DIGEST]` */
const referencePattern = new RegExp(
  String.raw`^((?:${registry}/)?${component}(?:/${component})*)(?::(\w[\w.-]{0,127}))?(@sha(?:256|384|512):[a-f\d]{64,128})?$`,
  'u',
);

/** The default pull policy: Always for the `latest` tag, which a reference without tag and digest implies. */
export function defaultPullPolicy(image: string): 'Always' | 'IfNotPresent' {
  // An invalid reference has no tag. That includes a bare image ID.
  if (image.length > REFERENCE_LENGTH_MAX || /^[a-f\d]{64}$/u.test(image)) return 'IfNotPresent';
  const [, name, tag, digest] = referencePattern.exec(image) ?? [];
  if (name === undefined) return 'IfNotPresent';
  const fullName = name.includes('/') ? name : `library/${name}`;
  if (fullName.length > NAME_LENGTH_MAX) return 'IfNotPresent';
  return tag === 'latest' || (tag === undefined && digest === undefined) ? 'Always' : 'IfNotPresent';
}
