/** Matches `COMPONENT.FLAG=VALUE` for the components' flags that take a path. */
const PATH_FLAG =
  /^[a-z-]+\.(?!runtime-config=)([a-z\d-]*(?:file|-path|-dir|config|-conf|-certificate|-certificate-authority|-key))=(.*)$/su;

/** Parses a value of --extra-config that names a file or directory; undefined for any other. */
export function parsePathSetting(setting: string): { readonly flag: string; readonly path: string } | undefined {
  const [, flag, path = ''] = PATH_FLAG.exec(setting) ?? [];
  return flag === undefined || path === '' || path === '-' ? undefined : { flag, path };
}
