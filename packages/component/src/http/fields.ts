/** The syntax of header and trailer fields (RFC 9110, 5). Each character of a value stands for one byte, as in node:http. */

/** A flat list of alternating names and values. */
export type FieldList = readonly string[];

const token = /^[\w!#$%&'*+\-.^`|~]+$/u;
const fieldValue = /^[\t\u0020-\u007E\u0080-\u00FF]*$/u;

export const isToken = (text: string): boolean => token.test(text);
export const isFieldValue = (text: string): boolean => fieldValue.test(text);

const isSpace = (code: number): boolean => code === 0x20 || code === 0x09;

/** Strips spaces and tabs. `String.trim` would also strip 0xA0, which occurs within UTF-8 sequences. */
export function trimSpace(text: string): string {
  let start = 0;
  let end = text.length;
  while (start < end && isSpace(text.charCodeAt(start))) start++;
  while (end > start && isSpace(text.charCodeAt(end - 1))) end--;
  return text.slice(start, end);
}

/** The members of a comma-separated list, in lowercase. */
export function listMembers(value: string): string[] {
  const lower = value.toLowerCase();
  return lower.includes(',') ? lower.split(',').map(trimSpace) : [lower];
}

/** Serializes an HTTP/1.1 start line and its fields, including the empty line. */
export function formatHead(startLine: string, fields: FieldList): string {
  let head = `${startLine}\r\n`;
  for (let i = 0; i < fields.length; i += 2) head += `${fields[i]}: ${fields[i + 1]}\r\n`;
  return `${head}\r\n`;
}
