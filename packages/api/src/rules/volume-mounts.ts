/** Validation of a container's `volumeMounts` and `volumeDevices`. */
import { fieldForbidden, fieldInvalid, fieldNotFound, type FieldError } from '../field-error.ts';
import type { Container, Volume } from '../object.ts';
import { pushAll } from '../push-all.ts';
import { eachOf, optionalOneOf, required } from './field-rules.ts';
import { descendingPath } from './file-paths.ts';

/** A pod's volumes by name. */
export type Volumes = ReadonlyMap<string, Volume>;
type VolumeMount = NonNullable<Container['volumeMounts']>[number];

export function validateVolumeMounts(path: string, container: Container, volumes: Volumes): FieldError[] {
  const { volumeMounts = [], volumeDevices = [] } = container;
  const deviceNames = new Set(volumeDevices.map(({ name }) => name));
  const devicePaths = new Set(volumeDevices.map(({ devicePath }) => devicePath));
  const paths = new Set<string>();
  return eachOf(path, volumeMounts, (at, mount) => {
    const { name, mountPath, subPath = '', subPathExpr = '' } = mount;
    const errors = required(`${at}.name`, name);
    if (!volumes.has(name)) errors.push(fieldNotFound(`${at}.name`, name));
    pushAll(errors, required(`${at}.mountPath`, mountPath));
    if (paths.has(mountPath)) errors.push(fieldInvalid(`${at}.mountPath`, mountPath, 'must be unique'));
    paths.add(mountPath);
    if (deviceNames.has(name)) errors.push(fieldInvalid(`${at}.name`, name, 'must not already exist in volumeDevices'));
    if (devicePaths.has(mountPath))
      errors.push(fieldInvalid(`${at}.mountPath`, mountPath, 'must not already exist as a path in volumeDevices'));
    pushAll(errors, descendingPath(`${at}.subPath`, subPath));
    if (subPath !== '' && subPathExpr !== '')
      errors.push(fieldInvalid(`${at}.subPathExpr`, subPathExpr, 'subPathExpr and subPath are mutually exclusive'));
    return [
      ...errors,
      ...descendingPath(`${at}.subPathExpr`, subPathExpr),
      ...validateMountOptions(path, mount, container),
    ];
  });
}

/** `path` is that of the list, because upstream reports these errors without an index. */
function validateMountOptions(path: string, mount: VolumeMount, { securityContext }: Container): FieldError[] {
  const { mountPropagation = 'None', recursiveReadOnly = 'Disabled', readOnly } = mount;
  const [propagation, recursive] = [`${path}.mountPropagation`, `${path}.recursiveReadOnly`];
  const errors = [
    ...optionalOneOf(propagation, mountPropagation, ['Bidirectional', 'HostToContainer', 'None']),
    ...optionalOneOf(recursive, recursiveReadOnly, ['Disabled', 'Enabled', 'IfPossible']),
  ];
  if (mountPropagation === 'Bidirectional' && securityContext?.privileged !== true)
    errors.push(
      fieldForbidden(propagation, 'Bidirectional mount propagation is available only to privileged containers'),
    );
  if (recursiveReadOnly !== 'Enabled' && recursiveReadOnly !== 'IfPossible') return errors;
  if (readOnly !== true) errors.push(fieldForbidden(recursive, 'may only be specified when readOnly is true'));
  if (mountPropagation !== 'None')
    errors.push(fieldForbidden(recursive, 'may only be specified when mountPropagation is None or not specified'));
  return errors;
}

export function validateVolumeDevices(path: string, container: Container, volumes: Volumes): FieldError[] {
  const { volumeMounts = [], volumeDevices = [] } = container;
  if (volumeDevices.length === 0) return [];
  const mountNames = new Set(volumeMounts.map(({ name }) => name));
  const mountPaths = new Set(volumeMounts.map(({ mountPath }) => mountPath));
  const [names, paths] = [new Set<string>(), new Set<string>()];
  return eachOf(path, volumeDevices, (at, { name, devicePath }) => {
    const errors = [...required(`${at}.name`, name), ...required(`${at}.devicePath`, devicePath)];
    const badName = (why: string): number => errors.push(fieldInvalid(`${at}.name`, name, why));
    const badPath = (why: string): number => errors.push(fieldInvalid(`${at}.devicePath`, devicePath, why));
    const volume = volumes.get(name);
    if (names.has(name)) badName('must be unique');
    if (volume === undefined) errors.push(fieldNotFound(`${at}.name`, name));
    else if (volume.persistentVolumeClaim === undefined && volume.ephemeral === undefined)
      badName('can only use volume source type of PersistentVolumeClaim or Ephemeral for block mode');
    if (paths.has(devicePath)) badPath('must be unique');
    if (devicePath.split('/').includes('..')) badPath("can not contain backsteps ('..')");
    if (mountNames.has(name)) badName('must not already exist in volumeMounts');
    if (mountPaths.has(devicePath)) badPath('must not already exist as a path in volumeMounts');
    names.add(name);
    paths.add(devicePath);
    return errors;
  });
}
