// The npm package's software bill of materials. Scanners cannot see the packages inside a bundle, but they read this.
import type { Package } from './bundled-packages.ts';

const purlOf = ({ name, version }: Package): string =>
  `pkg:npm/${name.split('/').map(encodeURIComponent).join('/')}@${encodeURIComponent(version)}`;

function componentOf(type: 'application' | 'library', each: Package): object {
  const { name, version, license } = each;
  const licenses = license === undefined ? [] : [{ expression: license }];
  return { type, 'bom-ref': purlOf(each), name, version, purl: purlOf(each), licenses };
}

/** A CycloneDX 1.5 document. It has no timestamp or serial number, so that the same sources give the same package. */
export function sbomOf(own: Package, bundled: readonly Package[]): string {
  const sbom = {
    bomFormat: 'CycloneDX',
    specVersion: '1.5',
    version: 1,
    metadata: { component: componentOf('application', own) },
    components: bundled.map((each) => componentOf('library', each)),
    dependencies: [{ ref: purlOf(own), dependsOn: bundled.map(purlOf) }],
  };
  return `${JSON.stringify(sbom, undefined, 2)}\n`;
}
