/*
 * members := [{ id, name, peerURLs, clientURLs, isLearner }]
 * report  := { clusterID, memberID, phase, members, participants: [id], isReconfiguring, lastEntry: { term, index }, isDiskLow }
 *
 * Both are JSON; IDs are hexadecimal strings.
 */
import type { MemberInfo } from '../consensus.ts';
import type { PeerReport } from './discovery.ts';
import { idText } from './peer-protocol.ts';

export function encodeMembers(members: readonly MemberInfo[]): string {
  return JSON.stringify(membersJson(members));
}

export function encodeReport(report: PeerReport): string {
  const { phase, isReconfiguring, lastEntry, isDiskLow } = report;
  return JSON.stringify({
    clusterID: idText(report.clusterId),
    memberID: idText(report.memberId),
    phase,
    members: membersJson(report.members),
    participants: report.participants.map(idText),
    isReconfiguring,
    lastEntry,
    isDiskLow,
  });
}

function membersJson(members: readonly MemberInfo[]): readonly object[] {
  return members.map(({ id, name, peerUrls, clientUrls, isLearner }) => ({
    id: idText(id),
    name,
    peerURLs: peerUrls,
    clientURLs: clientUrls,
    isLearner,
  }));
}

/** @throws Error when `text` is not a report */
export function decodeReport(text: string): PeerReport {
  const json = fieldsOf(JSON.parse(text));
  const { phase, isReconfiguring } = json;
  const { term, index } = fieldsOf(json.lastEntry);
  if (phase !== 'new' && phase !== 'running') throw new TypeError('unknown phase');
  if (typeof isReconfiguring !== 'boolean' || typeof term !== 'number' || typeof index !== 'number')
    throw new TypeError('not a peer report');
  return {
    clusterId: decodeId(json.clusterID),
    memberId: decodeId(json.memberID),
    phase,
    members: listOf(json.members).map(memberOf),
    participants: listOf(json.participants).map(decodeId),
    isReconfiguring,
    lastEntry: { term, index },
    ...(json.isDiskLow === true ? { isDiskLow: true } : {}),
  };
}

/** @throws TypeError when `value` is not a hexadecimal ID */
function decodeId(value: unknown): bigint {
  if (typeof value !== 'string' || !/^[0-9a-f]{1,16}$/u.test(value)) throw new TypeError('not an ID');
  return BigInt(`0x${value}`);
}

function memberOf(value: unknown): MemberInfo {
  const { id, name, peerURLs, clientURLs, isLearner } = fieldsOf(value);
  return {
    id: decodeId(id),
    name: stringOf(name),
    peerUrls: listOf(peerURLs).map(stringOf),
    clientUrls: listOf(clientURLs).map(stringOf),
    isLearner: isLearner === true,
  };
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) throw new TypeError('not an object');
  return value as Readonly<Record<string, unknown>>;
}

function listOf(value: unknown): readonly unknown[] {
  if (!Array.isArray(value)) throw new TypeError('not a list');
  return value;
}

function stringOf(value: unknown): string {
  if (typeof value !== 'string') throw new TypeError('not a string');
  return value;
}
