/** Every day of the year but February 29. */
const commonDay = String.raw`(?:0[1-9]|1[0-2])-(?:0[1-9]|1\d|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31`;
const toSeconds = String.raw`\d{4}-(?:${commonDay})T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d`;
/** Fast paths: these match only valid times in their stored form. */
export const canonicalTime = new RegExp(`^${toSeconds}Z$`, 'u');
export const canonicalMicroTime = new RegExp(String.raw`^${toSeconds}\.\d{6}Z$`, 'u');
