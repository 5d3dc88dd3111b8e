import type { Milestone } from '../src/protocol.ts';
import { formatCount } from './format.ts';
import type { Messages } from './messages-en.ts';

function milestone(each: Milestone): string {
  switch (each.kind) {
    case 'lastWrite':
      return '장애 전 마지막 쓰기';
    case 'failed':
      return `${each.wasLeader ? '리더' : '멤버'} ${each.member} 응답 중단`;
    case 'election':
      return `${each.member} 리더 부재 보고`;
    case 'elected':
      return `${each.member} 리더로 선출 (임기 ${each.term})`;
    case 'firstWrite':
      return '장애 후 첫 쓰기';
    case 'quorumLost':
      return '정족수 상실';
    case 'quorumRestored':
      return '정족수 회복';
    case 'caughtUp':
      return `${each.member} 동기화 완료${each.entries > 0 ? ` (로그 항목 ${formatCount(each.entries)}개)` : ''}`;
    default:
      return each satisfies never;
  }
}

export const ko: Messages = {
  language: 'ko',
  otherLanguage: 'English',
  toggleTheme: '밝은 테마와 어두운 테마 전환',
  views: { cluster: '클러스터', failover: '장애 조치', pod: '파드의 생애', workloads: '워크로드' },
  navigation: '화면',
  connection: { connecting: '연결 중', live: '실시간', lost: '연결 끊김', unauthorized: '권한 없음' },
  unauthorized: '실행 중인 클러스터의 토큰이 필요합니다. 다음 명령 중 하나가 출력하는 URL을 여세요.',
  disconnected: (time) => `대시보드 서버가 응답하지 않습니다. 화면의 모든 내용은 ${time} 기준입니다.`,
  stale: (time) =>
    `API에서 변경 사항을 확인할 수 없습니다. 노드, 파드, Lease는 ${time} 기준이고 저장소와 프로세스는 실시간입니다.`,
  memoryBudget: '메모리 예산',
  memoryWarnings: {
    nearlyFull:
      '오브젝트가 클러스터의 메모리 예산을 거의 다 사용했습니다. 오브젝트를 삭제하거나 메모리를 늘린 뒤 다시 시작하세요.',
    full: '클러스터가 가득 차서 새 오브젝트를 거부합니다. 오브젝트를 삭제하거나 메모리를 늘린 뒤 다시 시작하세요.',
  },
  staleTag: '지난 정보',
  close: '닫기',
  copy: '복사',
  copied: '복사됨',
  equivalent: '같은 동작의 명령',
  running: '실행 중…',
  runYourself: '터미널에서 실행하세요',
  showAll: (count) => `${formatCount(count)}개 모두 보기`,

  store: '저장소',
  storeHint: '모든 상태를 Raft로 복제해 보관합니다.',
  quorum: (up, all, needed) => `멤버 ${all}개 중 ${up}개 정상, ${needed}개 필요`,
  noQuorum: '정족수 없음',
  term: '임기',
  commit: '커밋',
  lag: '지연',
  apiServers: 'API 서버',
  apiHint: '상태가 없으며, 저장소와 통신하는 유일한 구성 요소입니다.',
  storeLink: 'etcd v3',
  clientLink: '감시, 쓰기',
  controllers: '제어 루프',
  controllersHint: '원하는 상태에 맞춰 파드를 만들고 배치합니다.',
  lease: (age) => `${age} 전에 Lease 갱신`,
  leaseExpired: 'Lease 만료',
  noLease: 'Lease 없음',
  addOns: '애드온',
  nodes: '노드',
  nodesHint: '배정된 파드를 실행합니다.',
  noNodes: '클러스터에 노드가 없습니다.',
  nodeReady: '준비됨',
  nodeNotReady: '준비 안 됨',
  cordoned: '스케줄링 차단',
  cpu: 'CPU',
  memory: '메모리',
  requested: '요청량',
  pods: (count) => `파드 ${formatCount(count)}개`,
  unscheduled: '노드 배정 대기 중',
  memberStates: {
    leader: '리더',
    follower: '팔로워',
    electing: '선출 중',
    catchingUp: '동기화 중',
    starting: '시작 중',
    paused: '일시 정지',
    down: '중단',
  },
  processStates: { running: '실행 중', starting: '시작 중', notReady: '준비 안 됨', paused: '일시 정지', down: '중단' },
  podStates: {
    pending: '대기 중',
    starting: '시작 중',
    ready: '준비됨',
    notReady: '준비 안 됨',
    failing: '오류',
    terminating: '종료 중',
    completed: '완료',
    failed: '실패',
  },
  processActions: { kill: '강제 종료', pause: '일시 정지', resume: '재개', restart: '재시작' },
  composeHint: '이 프로세스는 Docker가 관리하며 대시보드는 Docker에 접근할 수 없습니다. 명령을 복사해 실행하세요.',
  unmanaged: 'naru가 관리하지 않는 프로세스입니다.',

  killLeader: '리더 강제 종료',
  revive: (name) => `${name} 되살리기`,
  lastMinute: '최근 1분',
  failoverHint:
    '이 페이지가 열려 있는 동안 API로 초당 약 열 번 쓰고, 쓴 값을 매번 다시 읽어 확인합니다. 초록색 눈금 하나가 성공한 쓰기 한 건입니다.',
  noIncidents: '이 페이지를 연 뒤로 장애가 없었습니다. 리더를 강제 종료하면 선출 과정을 볼 수 있습니다.',
  writes: '쓰기',
  election: '선출',
  now: '지금',
  leaderOfTerm: (term) => `리더, 임기 ${term}`,
  legendWrite: '성공한 쓰기',
  legendFailed: '실패한 쓰기',
  durability: ({ checked, lost }) => `성공한 쓰기 ${formatCount(checked)}건 중 ${formatCount(lost)}건 유실`,
  gap: (duration) => `쓰기 ${duration} 중단`,
  gapOngoing: (duration) => `쓰기가 ${duration} 동안 막혀 있음`,
  incidentFailover: (from, to) => `리더 교체: ${from} → ${to}`,
  incidentElected: (name) => `${name} 리더 선출`,
  incidentQuorum: '정족수 상실',
  incidentQuorumRestored: '정족수 상실 후 회복',
  incidentFailed: (name) => `${name} 응답 중단`,
  incidentReturned: (name) => `${name} 복귀`,
  incidentElection: '리더 선출',
  milestone,

  podFilter: '이름 또는 네임스페이스로 찾기',
  podList: '파드 (최신순)',
  noPods: '아직 파드가 없습니다. 예제를 배포하고 요청부터 엔드포인트 등록까지 따라가 보세요.',
  podHint:
    '구성 요소는 서로 호출하지 않고 API를 감시하다가 API에 씁니다. 각 행은 저장소에 커밋된 쓰기 한 건입니다. 행을 열면 바뀐 내용이 보입니다.',
  notFromStart: '이 페이지를 열기 전에 만들어진 파드입니다. 시작 과정은 초 단위(≈)의 이벤트만 남아 있습니다.',
  podDeleted: '삭제된 파드입니다.',
  podFailed: '실패한 파드이며 다시 실행되지 않습니다.',
  details: 'YAML, 이벤트, 로그',
  actors: { client: '클라이언트', controller: '컨트롤러', scheduler: '스케줄러', kubelet: 'Kubelet' },
  apiServer: 'API 서버',
  stored: '저장',
  revision: (revision) => `rev ${revision}`,
  by: (author) => `작성자 ${author}`,
  unknownAuthor: '작성자 기록 없음',
  request: (verb, kind) => `${kind} ${{ create: '생성', update: '수정', delete: '삭제' }[verb]}`,
  noChanges: '표시할 필드가 없습니다.',
  omitted: (count) => `…그 밖의 필드 ${count}개`,
  stages: { created: '생성', bound: '노드 배정', started: '시작', ready: '준비', endpoints: '엔드포인트 등록' },
  waitingFor: {
    created: '생성을 기다리는 중',
    bound: '스케줄러의 노드 선택을 기다리는 중',
    started: 'kubelet의 컨테이너 시작을 기다리는 중',
    ready: '준비 완료를 기다리는 중',
    endpoints: '엔드포인트 등록을 기다리는 중',
  },
  stoppedAt: '여기서 멈춤',
  blockedBy: (name, state) => `${name}: ${state}`,
  steps: {
    requested: '요청',
    noticed: '감지 후 ReplicaSet 조정',
    created: '파드 생성',
    unschedulable: '맞는 노드 없음',
    bound: '노드에 배정',
    scheduled: '스케줄링 완료 보고',
    accepted: '노드에서 감지',
    pulling: '이미지 받는 중',
    pulled: '이미지 준비됨',
    containerCreated: '컨테이너 생성',
    started: '컨테이너 시작',
    running: '실행 중',
    ready: '준비됨',
    notReady: '준비 해제',
    addedToEndpoints: '엔드포인트에 등록',
    removedFromEndpoints: '엔드포인트에서 제외',
    terminating: '삭제 요청',
    deleted: '삭제됨',
    warning: '경고',
    event: '이벤트',
    updated: '수정됨',
  },

  example: '예제 애플리케이션',
  exampleHint: (namespace) => `이 동작은 ${namespace} 네임스페이스에만 적용됩니다.`,
  deploy: '예제 배포',
  scaleUp: '늘리기',
  scaleDown: '줄이기',
  rollOut: '롤아웃',
  rollBack: '롤백',
  deletePod: '이 파드 삭제',
  open: '열기',
  workloads: '워크로드',
  workloadsHint: '컨트롤러는 실제 상태가 원하는 상태와 같아질 때까지 동작합니다.',
  noWorkloads: '아직 워크로드가 없습니다.',
  desired: '목표',
  ready: '준비됨',
  upToDate: '최신',
  rolloutStates: { ready: '일치', catchingUp: '조정 중', failing: '멈춤' },
  currentRevision: '현재',
  otherPods: '그 밖의 파드',
  traffic: '트래픽',
  trafficHint: '요청은 Ingress에서 Service를 거쳐 준비된 엔드포인트로 전달됩니다.',
  noIngress: 'Ingress 없음',
  noService: 'Service가 없습니다',
  noAddress: '주소를 부여한 컨트롤러가 없습니다',
  routeProblems: {
    noService: () => '503: Service 없음',
    noPort: (port) => `503: Service에 TCP 포트 ${port} 없음`,
    noEndpoints: (port) => `503: 포트 ${port}에 준비된 엔드포인트 없음`,
  },
  endpoints: '엔드포인트',
  noEndpoints: '엔드포인트 없음',
  tabs: { yaml: 'YAML', events: '이벤트', logs: '로그' },
  noEvents: '이벤트가 없습니다.',
  noLog: '로그가 비어 있습니다.',
  container: '컨테이너',
  gone: '삭제된 오브젝트입니다.',
  showLife: '이 파드의 생애 보기',
};
