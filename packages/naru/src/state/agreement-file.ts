/** agreement.json: a control-plane machine's record of its store and its peers. */
import { join } from 'node:path';
import { writeDurably } from '@naru/component';
import { validate } from '@naru/component/configuration';
import type { AgreementRecord, MachineReport } from '../spec/agreement.ts';
import { files } from '../spec/data-dir-layout.ts';
import { formatJson, readJsonFile } from './json-file.ts';
import { agreementFileSchema, machineReportSchema } from './options-file-schema.ts';

/** A missing or damaged file is an empty record. The machine then learns everything again from its peers. */
export const readAgreement = async (dataDir: string): Promise<AgreementRecord> =>
  (await readJsonFile(join(dataDir, files.agreement), agreementFileSchema)) ?? {};

export async function saveAgreement(dataDir: string, record: AgreementRecord): Promise<void> {
  await writeDurably(join(dataDir, files.agreement), formatJson(record), { mode: 0o600, createDirectory: false });
}

/** @throws Error if the text is no report */
export const parseReport = (text: string): MachineReport =>
  validate(machineReportSchema, JSON.parse(text), { source: 'the report' });
