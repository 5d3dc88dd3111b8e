/** The permission bits that fsGroup adds to a file. */
export const groupModes = { readOnly: 0o440, readWrite: 0o660 } as const;
