/** Matches `COMPONENT.FLAG=VALUE` for the components' flags that take a path. */
const PATH_FLAG =
  /^[a-z-]+\.(?!runtime-config=)([a-z\d-]*(?:file|-path|-dir|config|-conf|-certificate|-certificate-authority|-key))=(.*)$/su;

/** Parses a value of --extra-config that names a file or directory; undefined for any other. */
export function parsePathSetting(setting: string): { readonly flag: string; readonly path: string } | undefined {
  const [, flag, path = ''] = PATH_FLAG.exec(setting) ?? [];
  return flag === undefined || path === '' || path === '-' ? undefined : { flag, path };
}

/** The flags that name a directory, or a file that the component writes or the host provides. */
const NOT_CONFIGURATION = /-dir$|^(?:audit-log-path|log-file|cni-config-file|network-policy-state-file|resolv-conf)$/u;

/** Like `parsePathSetting`, but only for a file that configures the component. */
export function parseConfigurationSetting(setting: string): ReturnType<typeof parsePathSetting> {
  const parsed = parsePathSetting(setting);
  return parsed === undefined || NOT_CONFIGURATION.test(parsed.flag) ? undefined : parsed;
}
