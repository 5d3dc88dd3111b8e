/** agreement.json: a control-plane machine's record of its store and its peers. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { validate } from '@naru/component/configuration';
import type { AgreementRecord, MachineReport } from '../spec/agreement.ts';
import { files } from '../spec/data-dir-layout.ts';
import { agreementFileSchema, machineReportSchema } from './options-file-schema.ts';

/** A missing or damaged file is an empty record. The machine then learns everything again from its peers. */
export async function readAgreement(dataDir: string): Promise<AgreementRecord> {
  const source = join(dataDir, files.agreement);
  try {
    return validate(agreementFileSchema, JSON.parse(await readFile(source, 'utf8')), { source });
  } catch {
    return {};
  }
}

export async function saveAgreement(dataDir: string, record: AgreementRecord): Promise<void> {
  const text = `${JSON.stringify(record, undefined, 2)}\n`;
  await writeDurably(join(dataDir, files.agreement), text, { mode: 0o600, createDirectory: false });
}

/** @throws Error if the text is no report */
export const parseReport = (text: string): MachineReport =>
  validate(machineReportSchema, JSON.parse(text), { source: 'the report' });
