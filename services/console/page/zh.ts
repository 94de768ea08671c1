/**
 * The Chinese translations for the console's page, grouped by the first file that uses them. shared/base/translation.ts describes
 * the format.
 */
export const CHINESE = {
  // login.tsx
  'The token is in the address that the console printed when it started, unless its operator has set one.':
    '令牌在控制台启动时打印的地址里，除非运维人员另行设置了令牌。',
  Token: '令牌',
  'Sign in': '登录',
  'Sign in to Synod': '登录 Synod',
  'What the server said': '服务器的答复（英文）',
  'Sign out': '退出登录',

  // main.tsx
  Overview: '概览',
  Proposals: '提案',
  Store: '存储',
  Members: '成员',
  'Try to break it': '试着弄坏它',
  'This view has a bug:': '此视图有缺陷：',
  Light: '浅色',
  Dark: '深色',
  'Skip to the content': '跳到正文',
  Views: '视图',
  'read-only': '只读',
  'This console has no such view.': '此控制台没有这个视图。',
  'The link did not sign you in': '未能通过链接登录',

  // members/acts.tsx
  'as it is': '保持不变',
  'The acceptors make their new journals and agree. That can take a minute.':
    '接受者正在建立新的磁盘日志并达成一致，可能需要一分钟。',
  Id: '编号',
  'Address, if it is a new one': '地址（如果是新的）',
  'host:7101': '主机:7101',
  'Quorum system': '法定人数系统',
  'The console found it at': '控制台找到它的地址',
  'For the preview, an acceptor calls the new one.': '预览时，一个接受者会连接新的接受者。',
  'For the preview, an acceptor calls the new one and sends it the cluster’s secret. Give only an address that you trust.':
    '预览时，一个接受者会连接新的接受者，并把集群的密钥发给它。请只填写你信任的地址。',
  'Replace acceptor {id}': '替换接受者 {id}',
  'For an acceptor whose disk is lost. Start it with an empty data directory first.':
    '用于磁盘已丢失的接受者。请先用空的数据目录启动它。',
  'Add an acceptor': '添加接受者',
  'Start it first, with an empty data directory and the settings of the others.':
    '请先用空的数据目录和其他接受者的设置启动它。',
  'Remove acceptor {id}': '移除接受者 {id}',
  'It leaves the configuration, whether it runs or not.': '无论是否在运行，它都会退出配置。',
  'Set the quorum system': '设置法定人数系统',
  'sizes:3,2 means that any 3 elect and any 2 choose. You can also type grid:…, weighted:… or sets:….':
    'sizes:3,2 表示任意 3 个可以选举，任意 2 个可以选定。也可以输入 grid:…、weighted:… 或 sets:…。',
  Acceptors: '接受者',
  Quorums: '法定人数',
  Survives: '能容忍失去',
  'With those that can vote': '只算能投票的',
  Configuration: '配置',
  '{number}: before': '{number}：之前',
  '{number}: after': '{number}：之后',
  'Before and after': '之前与之后',
  'Every log elects its leader anew, and each acceptor needs space for a second journal. Only a further change undoes this one. Until it is done, keep the acceptors running and delete no disk.':
    '每个日志都会重新选举领导者，每个接受者都需要第二份磁盘日志的空间。只有再次变更才能撤销。完成之前，请保持接受者运行，不要删除任何磁盘。',
  'Move a leader': '迁移领导者',
  'Move the leader of store {store}': '迁移存储 {store} 的领导者',
  Move: '迁移',
  Log: '日志',
  'New leader': '新的领导者',
  'Choose …': '请选择……',
  proposer: '提议者',
  'What it means': '这意味着什么',
  Preview: '预览',
  'Asking the cluster …': '正在询问集群……',
  'Fill in the form and press “Preview”. A preview changes nothing.': '填写后请按“预览”。预览不会改动任何东西。',

  // members/configuration.tsx
  'No acceptor reports its configuration. The table below says which ones answer.':
    '没有接受者给出它的配置。下表列出了哪些接受者有应答。',
  History: '历史',
  'Configuration {number}': '配置 {number}',
  acceptors: '接受者',
  Close: '关闭',
  'Change to configuration {number}': '变更到配置 {number}',
  'It is agreed. Asking the acceptors how far they are …': '已达成一致。正在询问各接受者的进度……',
  Agreed: '已达成一致',
  'the successor is chosen': '后继配置已选定',
  Closed: '已关闭',
  'the old one decides no more': '旧配置不再作决定',
  Done: '已完成',
  'the votes are copied': '投票已复制',
  'not yet': '尚未',
  Leaders: '领导者',
  'No log has a leader. A log gets one with its next proposal.': '没有日志有领导者。日志会随下一个提案得到领导者。',
  'Store or log': '存储或日志',
  Leader: '领导者',
  Actions: '操作',
  'Move the leader of {store}': '迁移 {store} 的领导者',
  'Synod’s own log': 'Synod 自己的日志',
  '. “Move a leader” takes any name.': '。“迁移领导者”可以输入任意名称。',

  // members/detail.tsx
  '← All members': '← 所有成员',
  'The cluster has no such member.': '集群没有这个成员。',
  'Process and disk': '进程与磁盘',
  Address: '地址',
  Version: '版本',
  'Up for': '运行时间',
  Logs: '日志',
  'Logs led': '领导的日志',
  Disk: '磁盘',
  Journal: '磁盘日志',
  'Sync time': '落盘耗时',
  'Oldest segment kept by': '最旧的段被保留的原因',
  'On disk': '磁盘占用',
  Lag: '落后',
  'Waiting for': '正在等待',
  'Certificate of': '证书属于',
  'Signed by': '签发者',
  'Valid until': '有效期至',
  Connections: '连接',
  To: '对方',
  State: '状态',
  connected: '已连接',
  'not connected': '未连接',
  Queues: '队列',
  'Each has a limit. What does not fit is refused.': '每个队列都有上限。放不下的会被拒绝。',
  Queue: '队列',
  'Length and limit': '长度与上限',
  Refused: '已拒绝',

  // members/parts.tsx
  'injected fault: ': '注入的故障：',
  '{bytes} of {most}': '{bytes} / {most}',
  none: '无',
  '{slots} slot, most in {log}': '{slots} 个槽位，大多在 {log} 中',
  '{slots} slots, most in {log}': '{slots} 个槽位，大多在 {log} 中',
  'The console looks only at the first {logsMax} logs by name.': '控制台只查看按名称排序的前 {logsMax} 个日志。',
  Replace: '替换',
  Add: '添加',
  Remove: '移除',
  Set: '设置',

  // members/quorums.tsx
  'Back to now': '回到现状',
  'A quorum is a set of acceptors that can act without the others. Each one that elects shares an acceptor with each one that chooses, so a new leader always hears of what was chosen.':
    '法定人数是不需要其他接受者就能行动的一组接受者。每个能选举的集合与每个能选定值的集合至少共有一个接受者，所以新的领导者总能得知已选定的值。',
  'What if these acceptors were lost?': '如果失去这些接受者会怎样？',
  'What if? Tick acceptors to pretend that they are lost.': '如果……？勾选接受者，假设它们已失效。',
  'No answer yet …': '还没有结果……',
  'What if: ': '假设：',
  votes: '投票',
  full: '已满',
  out: '失效',
  'as if lost': '假设失效',
  acceptor: '接受者',
  'weight {weight}': '权重 {weight}',
  'To choose a value': '选定一个值',
  'phase 2': '第二阶段',
  'To elect or to read': '选出领导者，或读取',
  'phase 1': '第一阶段',
  'To choose without a leader': '不经领导者选定',
  fast: '快速',
  ' missing, ': ' 缺席，',
  survived: '能容忍',
  'only current leaders go on': '只有现任领导者能继续',
  'stops the cluster': '使集群停止',
  'Losses survived just now': '此刻能容忍的失效',
  'Besides the acceptors that are out already.': '不算已经失效的接受者。',
  'None: there is no quorum. Bring acceptors back with their disks.':
    '无：没有法定人数。请让接受者带着各自的磁盘恢复运行。',
  'Losing {count} more': '再失去 {count} 个',

  // members/tables.tsx
  'They promise and vote, and keep both in a journal until learners hold the values. Its size includes preallocated space.':
    '它们作出承诺并投票，并把两者保存在磁盘日志中，直到学习者保存了这些值。其大小包含预分配的空间。',
  Learners: '学习者',
  'They apply what is chosen, and serve reads. ': '它们应用已选定的值，并提供读取。',
  Proposers: '提议者',
  'They take proposals and lead logs. They store nothing.': '它们接收提案并领导日志，不保存任何东西。',
  'Logs known': '已知的日志',
  'The console knows of none. Name them in SYNOD_ENDPOINTS.': '控制台不知道任何此类成员。请在 SYNOD_ENDPOINTS 中给出。',
  Certificate: '证书',
  'Fullest queue': '最满的队列',
  'Version · up': '版本 · 运行时间',
  Member: '成员',
  ' acceptor {id}': '接受者 {id}',

  // members/view.tsx
  'No problems found.': '没有发现问题。',

  // overview/backup.tsx
  'Only learners know the state of the backup, and none answers.': '只有学习者知道备份的状态，但没有学习者应答。',
  'No learner that answers knows of a backup. This writes one:': '应答的学习者都不知道有备份。此命令可写入备份：',
  'Its newest point is {age} old.': '最新的恢复点在 {age} 前。',
  'Any moment of these spans can be restored': '可恢复到以下时段内的任一时刻',
  'Times are in your time zone. ': '时间按你所在的时区显示。',
  'Older spans: ': '更早的时段：',

  // overview/lists.tsx
  ': see synodctl logs': '：见 synodctl logs',
  'The members that answer know no logs; others may.': '已应答的成员不知道任何日志；其他成员可能知道。',
  'No logs yet. The first proposal creates one:': '还没有日志。第一个提案会建立日志：',
  'Logs and their leaders': '日志及其领导者',
  Ballot: '编号',
  'Slots chosen': '已选定槽位',
  'Nothing has waited for more than a second.': '没有等待超过一秒的事项。',
  'Waiting for: ': '等待：',

  // overview/log-link.tsx
  'store ': '存储 ',

  // overview/matrix.tsx
  '{hearer} hears {speaker}': '{hearer} 听得到{speaker}',
  '{hearer} hears {speaker} late': '{hearer} 听到{speaker} 有延迟',
  '{hearer} does not hear {speaker}': '{hearer} 听不到{speaker}',
  'not known whether {hearer} hears {speaker}': '不知道{hearer} 是否听得到{speaker}',
  'round trip': '往返',
  ' (cut)': '（已切断）',
  unheard: '听不到',
  cut: '切断',
  'The matrix of who hears whom': '谁听得到谁的矩阵',
  'from ↓ to →': '从 ↓ 到 →',
  heard: '听得到',
  slow: '慢',
  'not known': '未知',
  'empty: they need not talk': '空白：无需通信',

  // overview/picture.tsx
  'lead logs': '领导日志',
  vote: '投票',
  apply: '应用',
  'quorum: {needed}': '法定人数：{needed}',

  // overview/stores.tsx
  Keys: '键',
  'Size / quota': '大小 / 配额',
  'Writes/s': '写入/秒',
  'Reads/s': '读取/秒',
  'Stores and their groups': '存储及其所在的组',
  Group: '组',
  Alarms: '告警',
  ': see synodctl store list': '：见 synodctl store list',
  'not served': '未提供服务',
  '{group}, moving to {movingTo}': '{group}，正迁往 {movingTo}',
  'at its rate limit': '已达速率上限',

  // overview/verdict.tsx
  'since {from}': '自 {from} 起',
  'for at least {long}': '至少已 {long}',
  'for {long}': '已 {long}',
  'See its proposals': '查看其提案',
  'See the member': '查看该成员',
  'No problems found.|in the overview': '未发现问题。',

  // overview/view.tsx
  Problems: '问题',
  'A write is committed once a quorum of acceptors votes for it. Learners serve the stores.':
    '法定人数的接受者投票后，写入即被提交。存储由学习者提供。',
  'Who hears whom': '谁听得到谁',
  'A row speaks, a column listens. Times are round trips.': '行是发送方，列是接收方。时间是往返时间。',
  'Who leads what': '谁领导什么',
  'In etcd, a ballot is a term, a slot is an index, and chosen is committed.':
    '编号相当于 etcd 的任期，槽位相当于索引，选定即提交。',
  Waiting: '等待中',
  Stores: '存储',
  Backup: '备份',
  Moment: '时刻',

  // parts/act.tsx
  'Close; it continues': '关闭（操作继续）',
  Cancel: '取消',
  'This needs the right "{right}": see --allow of the console.': '这需要权限“{right}”：见控制台的 --allow。',
  'Not allowed': '不允许',

  // parts/card.tsx
  'Nothing was changed.': '没有任何改动。',
  'The outcome is unknown: it may have taken effect, or still may.': '结果未知：可能已经生效，也可能稍后生效。',
  'Loading …': '加载中……',
  'What you see is out of date.': '当前显示的内容已过时。',
  ' Trying again …': '正在重试……',
  '|INVALID_ARGUMENT': '输入有误。',
  '|OUT_OF_RANGE': '所要的内容超出范围。',
  '|PERMISSION_DENIED': '没有权限。',
  '|UNAUTHENTICATED': '需要有效的登录。',
  '|NOT_FOUND': '找不到所要的内容。',
  '|ALREADY_EXISTS': '已经是这样了。',
  '|ABORTED': '情况已经变化，请重新查看。',
  '|FAILED_PRECONDITION': '目前的状态不允许这样做。',
  '|RESOURCE_EXHAUSTED': '超出了限额。',
  '|UNAVAILABLE': '暂时得不到应答。',
  '|DEADLINE_EXCEEDED': '等待应答超时。',
  '|UNKNOWN': '出错了。',

  // parts/quote.tsx
  'English original': '英文原文',

  // parts/state.tsx
  learner: '学习者',

  // play/chart.tsx
  to: '发给',
  'and {rowsOmitted} more rows': '另有 {rowsOmitted} 行',

  // play/playground.tsx
  Heal: '修复',
  'Inject a fault': '制造故障',
  Start: '开始',
  'Start over': '重新开始',
  'Stop and heal': '停止并修复',
  'Your first task: what is a quorum?': '第一个任务：什么是法定人数？',
  'Disrupt this cluster on purpose?': '要故意弄坏这个集群吗？',
  'Let me play': '让我试试',
  'From now on a click here injects a real fault into {name}, without another question. All its clients will feel it. Each fault ends by itself after {faultMinutes} minutes.':
    '从现在起，这里的每次点击都会在{name}上制造真实的故障，不再询问。它的所有客户端都会受影响。每个故障在 {faultMinutes} 分钟后自行结束。',
  ' The fault that you just clicked is the first.': '你刚才点的故障是第一个。',
  'While this view is open, the console proposes a value every second to the log {probeLog}, of which learners keep the last {probeSlots} slots.':
    '此视图打开期间，控制台每秒向日志 {probeLog} 提议一个值；学习者只保留它最后 {probeSlots} 个槽位。',
  'Cut off': '切断',
  'Bring back': '接回',
  Delay: '延迟',
  Pause: '暂停',
  Kill: '杀死',
  'Both ways': '双向',
  'One way': '单向',
  ' Only the console of npm start can pause and kill: this one did not start the members. To the others, a member that is cut off looks much the same.':
    '只有 npm start 的控制台能暂停和杀死成员：这些成员不是本控制台启动的。在其他成员看来，被切断的成员也差不多。',
  'Disrupt a member': '弄坏一个成员',
  'A second click heals.': '再点一次即可修复。',
  'Cut a link': '切断一条链路',
  'Click a cell to cut the messages from its row to its column, and again to heal.':
    '点击一格，切断从该行成员发往该列成员的消息；再点一次即可修复。',
  'Faults in force': '生效中的故障',
  'Heal everything': '全部修复',
  'None. Those that you inject end by themselves after {faultMinutes} minutes.':
    '没有。你制造的故障会在 {faultMinutes} 分钟后自行结束。',
  'has no end': '不会自行结束',
  'ends in {left}': '{left} 后结束',
  'What came of it': '结果如何',
  'What you do, and what the cluster does then, appears here.': '你的操作和集群的反应会显示在这里。',

  // play/task.tsx
  'Take one acceptor away': '拿走一个接受者',
  'Make it stop deciding': '让它停止决定',
  'Heal it': '把它修好',
  'Press Start. The console then proposes a value every second, and you see who votes for it.':
    '按“开始”。控制台随后每秒提议一个值，你能看到谁为它投票。',
  ' (done)': '（已完成）',
  'Heal the faults that are left, then ': '修复剩下的故障，然后',
  'watch two proposers duel': '看两个提议者对决',
  '.': '。',
  'Chosen?': '被选定？',
  'One column a second, the newest on the right. A dot is a vote. ': '每秒一列，最新的在右边。一个圆点是一票。',
  'See these proposals': '查看这些提案',
  '{time}: value {value} has waited for {long}': '{time}：值 {value} 已等待 {long}',
  '{time}: value {value} was chosen in slot {slot} after {long}':
    '{time}：值 {value} 用时 {long}，在槽位 {slot} 被选定',

  // play/tour.tsx
  Partitions: '分区',
  'A duel': '一场对决',
  'A leader is lost': '领导者失联',
  'A learner catches up': '学习者追上来',
  'Fast Paxos': '快速 Paxos',
  'Guided tours': '导览',
  'Each is played on this cluster, step by step. What it states is checked against the members’ events.':
    '每个导览都在这个集群上一步步真实上演。它的每个论断都会用成员的事件来核对。',
  'Not on this cluster now. Open it to see why.': '此集群目前无法演示。打开可看原因。',
  'Stop the tour': '停止导览',
  'One tour runs at a time, and this one is running: ': '同一时间只能进行一个导览，正在进行的是：',
  '← Try to break it': '← 试着弄坏它',
  'Tour: {name}': '导览：{name}',
  'p is a proposer, a an acceptor, l a learner; ballot 2.p1 is round 2 of proposer 1, and the round counts first, then the proposer. A slot is a place in a log. In phase 1 acceptors promise to refuse lower ballots; in phase 2 they vote. Dots send and arrowheads receive. A shaded lane is cut off.':
    'p 是提议者，a 是接受者，l 是学习者；编号 2.p1 是提议者 1 的第 2 轮，比较时先看轮次，再看提议者。槽位是日志中的一个位置。第一阶段，接受者承诺拒绝更小的编号；第二阶段，它们投票。圆点是发送方，箭头是接收方。有阴影的泳道已被切断。',
  'Step {number}': '第 {number} 步',
  'Checked: ': '已核对：',
  'Contradicted: ': '与事件不符：',
  'Step {count}: ': '第 {count} 步：',
  'The cluster is at work …': '集群正在工作……',
  Next: '下一步',
  'Start the tour': '开始导览',
  'Play it again': '再演一遍',
  'Not on this cluster now: ': '此集群目前无法演示：',
  'Each step waits for you.': '每一步都会等你。',
  'Play this tour on the cluster?': '要在集群上进行这个导览吗？',
  Play: '开始',
  'All faults in force are healed first, whoever injected them. The tour then writes to new logs in {cluster} and cuts members off from one another, which all its clients will feel. Its faults are healed when it ends, when you stop it, or soon after you leave this page.':
    '所有生效中的故障会先被修复，不论是谁制造的。随后导览会向{cluster}的新日志写入，并切断成员之间的联系，所有客户端都会受影响。导览结束、被你停止或你离开此页后不久，故障都会修复。',

  // proposals/controls.tsx
  all: '全部',
  chosen: '已选定',
  waiting: '等待中',
  refused: '被拒绝',
  unknown: '未知',
  Find: '查找',
  'key, log, rev 17, #slot, id': '键、日志、rev 17、#槽位或 id',
  Role: '角色',
  Outcome: '结果',
  'Move through time': '在时间中移动',
  'Start|of a recording': '开头',
  'Step back': '后退一步',
  'Step forward': '前进一步',
  End: '结尾',
  'Go live': '回到实时',
  'Propose a test value': '提议一个测试值',

  // proposals/lanes.tsx
  Lanes: '泳道',

  // proposals/one.tsx
  'Time runs to the right, stretched where steps are close. Arrows are messages. Each member measures the times in its own lane.':
    '时间向右推进，步骤密集处被拉开。箭头表示消息。每条泳道里的时间由该成员自己测量。',
  'A proposal': '一个提案',
  '← All proposals': '← 全部提案',
  'Previous step': '上一步',
  'Next step': '下一步',
  'Its way through the cluster': '它在集群中的路径',
  Time: '时间',
  What: '内容',
  'Longest step': '最耗时的步骤',
  Steps: '步骤',
  'Table of steps': '步骤表',
  At: '时刻',
  Step: '步骤',
  'What it does': '它做了什么',
  'After its last step': '距它的上一步',

  // proposals/view.tsx
  'One proposal, step by step': '一个提案的每一步',
  Details: '详情',
  'Each write will appear here with every step that it takes. Try one in the log console-test, or run':
    '每次写入都会连同它的每一步显示在这里。可以在日志 console-test 中试一次，或运行',
  'Show the newest proposals': '显示最新的提案',
  'Fold away commands that changed no key': '折叠未改动任何键的命令',
  'Commands that changed no key, such as renewals of leases, are folded away: {folded}. ':
    '已折叠 {folded} 条未改动任何键的命令，例如租约续期。',
  'Show them': '显示它们',
  'Newest first': '最新的在前',
  'Slowest first': '最慢的在前',
  'Held while you are in the list': '停留在列表中时暂不刷新',
  Newest: '最新',
  'Up to this point': '到此为止',
  Slowest: '最慢',
  'Log and slot': '日志和槽位',
  Took: '耗时',
  '{more} earlier': '更早的 {more} 条',
  partial: '不全',
  'Leaders, pauses, rejects and collisions': '领导者、停顿、拒绝与冲突',
  'None so far.': '暂时没有。',

  // proposals/writes.tsx
  '{deleted} keys, ': '{deleted} 个键，',
  delete: '删除',
  put: '写入',
  'rev. {revision}': '修订号 {revision}',
  'and more': '等',
  'and more|below a list': '还有更多',

  // requests.ts
  'The console’s server does not answer.': '控制台的服务器没有应答。',
  'This is not the token of this console.': '这不是此控制台的令牌。',
  'Too many windows of the console are open: a browser can keep {feedsMax} live lists up to date, and a window has one or two. Close or hide a window, and this one goes on.':
    '打开的控制台窗口太多：一个浏览器只能同时更新 {feedsMax} 个实时列表，每个窗口有一到两个。关闭或隐藏一个窗口后，此窗口会继续更新。',

  // store/changes.tsx
  created: '创建',
  changed: '修改',
  deleted: '删除',
  'Live changes': '实时变更',
  '1 change': '1 次变更',
  '{seen} changes': '{seen} 次变更',
  ' since revision {since}.': '（自修订号 {since} 起）。',
  ' These are the latest {count}.': '以下是最新的 {count} 次。',
  '1 revision': '1 ',
  '{skipped} revisions': '{skipped} ',
  ' Too many to follow: the console skipped {skipped}. Open a smaller folder.':
    '变更太多：已跳过 {count} 个修订号。请打开更小的目录。',
  'Writes to these keys appear here as they happen. Choose a key to see its value and its history.':
    '对这些键的写入会实时显示在这里。选择一个键可查看它的值和历史。',
  'How it was chosen': '它是如何被选定的',

  // store/edit.tsx
  'New key': '新建键',
  Key: '键',
  'Enter the value in hex': '以十六进制输入值',
  'Somebody else deleted this key while you were editing.': '在你编辑期间，有人删除了这个键。',
  'Somebody else wrote revision {revision} while you were editing.': '在你编辑期间，有人写入了修订号 {revision}。',
  'Revision {revision} has the value that you saved.': '修订号 {revision} 就是你保存的值。',
  'what you started from': '你开始编辑时的值',
  'their value': '对方的值',
  'Let my draft replace it': '用我的草稿替换它',
  'The values cannot be compared here: one is too large, only one is text, or their lines end differently.':
    '无法在此比较这两个值：其中一个太大，只有一个是文本，或者行尾不同。',
  'The key needs a name.': '键需要一个名字。',
  'The value is too long for the console: use synodctl kv put.': '值太长：请使用 synodctl kv put。',
  'New value': '新值',
  'New value; its lines are saved with CRLF': '新值（各行以 CRLF 结尾保存）',
  'New value, in hex': '新值（十六进制）',
  'It is saved only if the key does not exist.': '仅当这个键不存在时才会保存。',
  'It is saved only if the key is still at revision {seen}.': '仅当这个键仍是修订号 {seen} 时才会保存。',
  'Review and save': '检查并保存',
  Discard: '放弃',
  'Save this value?': '保存这个值？',
  Save: '保存',
  stored: '已保存的值',
  'your draft': '你的草稿',

  // store/key-name.tsx
  'Bytes, with escapes such as ': '字节模式，可用转义，如 ',

  // store/key.tsx
  'Restore this value': '恢复这个值',
  'Too large to edit here': '太大，无法在此编辑',
  Edit: '编辑',
  Delete: '删除',
  'how it was chosen': '它是如何被选定的',
  'The key did not exist at revision {at}.': '在修订号 {at} 时这个键不存在。',
  'Revision {at} is compacted: it cannot be read any more.': '修订号 {at} 已被压缩，无法再读取。',
  'The store has not reached revision {at}.': '存储尚未到达修订号 {at}。',
  'This key was deleted at revision {deletedAt}.': '这个键已在修订号 {deletedAt} 被删除。',
  'There is no such key.': '没有这个键。',
  'This is an earlier value. The current one has revision {revision}.': '这是较早的值。当前值的修订号是 {revision}。',
  Text: '文本',
  Hex: '十六进制',
  'The deletion: ': '这次删除：',
  'Show the value as': '值的显示方式',
  'The value of revision {revision}:': '修订号 {revision} 的值：',
  nothing: '无',
  'the current value': '当前值',
  'revision {revision}': '修订号 {revision}',
  'Compare with': '比较对象',
  absent: '不存在',
  Revision: '修订号',
  'Created at revision': '创建时的修订号',
  Size: '大小',
  Lease: '租约',
  Consensus: '共识',
  Older: '更早',
  'Earlier revisions are compacted.': '更早的修订号已被压缩。',
  'Older values are compacted: the store no longer has them.': '更早的值已被压缩，存储不再保留。',
  'Search all revisions for earlier values': '在所有修订号中查找更早的值',
  'The search has not come to an end. synodctl kv history has no time limit.':
    '查找尚未完成。synodctl kv history 没有时间限制。',
  current: '当前',
  'deleted|state of a key': '已删除',
  'version {version}': '版本 {version}',
  'The key was created at revision {oldest}.': '这个键创建于修订号 {oldest}。',
  'Delete this key?': '删除这个键？',
  'It is deleted only if it is still at revision {seen}. Its value can be restored until the store is compacted.':
    '仅当它仍是修订号 {seen} 时才会删除。在存储被压缩之前，它的值可以恢复。',
  'Restore the value of revision {revision}?': '恢复修订号 {revision} 的值？',
  Restore: '恢复',
  'It is written as a new revision, unless somebody else writes first. An earlier lease is not restored.':
    '它将作为新的修订号写入，除非有人抢先写入。原来的租约不会恢复。',

  // store/leases.tsx
  'A lease runs out unless its owner renews it, and takes its keys with it.':
    '租约若不被持有者续期就会到期，它的键也随之删除。',
  Leases: '租约',
  '1 lease': '1 个租约',
  '{total} leases': '{total} 个租约',
  '← All leases': '← 所有租约',
  'No leases here. Try: synodctl kv lease grant 60': '这里没有租约。试试：synodctl kv lease grant 60',
  'This lease has ended: it ran out, or was revoked.': '这个租约已结束：它已到期，或被撤销。',
  ' left of {granted}': ' / 共 {granted}',
  'Revoke {id}': '撤销 {id}',
  Revoke: '撤销',
  'Revoke lease {id}?': '撤销租约 {id}？',
  'All its keys are deleted. A lock that it holds goes to the next in line at once, while its owner may still be working.':
    '它的所有键都会被删除。它持有的锁会立即交给下一位，而原持有者可能仍在工作。',
  'Only the leases of keys that your user may read are shown.': '只显示你的用户有权读取的键所属的租约。',
  'no keys': '没有键',
  'too many keys to list': '键太多，无法列出',
  'has keys that your user may not read': '含有你的用户无权读取的键',
  'Everybody who wants a turn writes a key with a lease. The oldest key has the turn.':
    '每个参与者都写入一个带租约的键。最早的键获得锁或领导权。',
  'Locks and elections': '锁与选举',
  '{count} found by the keys of {examined} of {leases} leases':
    '已查 {examined} / {leases} 个租约的键，找到 {count} 个',
  'Nobody holds or waits here. Try: synodctl kv lock nightly': '这里无人持有或等待。试试：synodctl kv lock nightly',
  lock: '锁',
  election: '选举',
  'too many keys to put in order': '键太多，无法排序',
  holds: '持有',
  leads: '领导',
  '{waiting} waiting': '{waiting} 个在等待',
  waits: '等待',
  'in line since rev. {created}': '自修订号 {created} 起排队',
  lease: '租约',

  // store/login.tsx
  'Log out of the store: ': '退出存储登录：',
  'Log in to the store': '登录存储',
  'Use the name and password that you give to etcdctl. The login lasts until you close or reload this page.':
    '请使用你在 etcdctl 中使用的用户名和密码。关闭或重新加载此页面后，登录即失效。',
  User: '用户',
  Password: '密码',
  'Log in': '登录',

  // store/parts.tsx
  'The store wants a valid login.': '存储要求有效的登录。',
  'Your store user may not read this. Log in as another user, or search for a prefix that yours may read.':
    '你的存储用户无权读取此内容。请以其他用户登录，或搜索你有权读取的前缀。',
  'The store does not answer.': '存储没有应答。',
  'This cannot be shown.': '无法显示。',
  'Trying again. ': '正在重试。',
  'See whether clients can read and write.': '查看客户端能否读写。',
  'Next page': '下一页',
  'First page': '第一页',
  '{message}|write conflict': '这个键已被他人创建、修改或删除，请重新查看。',

  // store/tree.tsx
  Folder: '目录',
  'All keys': '所有键',
  'How to search': '搜索方式',
  'Begins with': '开头是',
  Contains: '包含',
  'Search in this folder': '在此目录中搜索',
  'The store is empty. Try: synodctl kv put greeting hello': '存储是空的。试试：synodctl kv put greeting hello',
  'No key has this prefix.': '没有键具有此前缀。',
  '1 key': '1 个键',
  '{total} keys': '{total} 个键',
  ' from this page on': '（从本页起）',
  ' that were left': '（剩余部分）',
  'No key contains this. Upper and lower case differ.': '没有键包含此内容。区分大小写。',
  'None so far.|matches of a search': '目前还没有找到。',
  Continue: '继续搜索',
  '{count} match in {examined} of {total} keys': '已查 {keys} 个键，找到 {count} 个',
  '{count} matches in {examined} of {total} keys': '已查 {keys} 个键，找到 {count} 个',
  'Keys searched': '已搜索的键',
  'Only keys that your user may read are shown.': '只显示你的用户有权读取的键。',
  'Keys and folders': '键和目录',
  'rev. ': '修订号 ',

  // store/value.tsx
  'The value is empty.': '值为空。',
  'Only a part of these {bytes} is shown. synodctl kv get prints all of it.':
    '共 {bytes}，这里只显示一部分。synodctl kv get 可输出全部内容。',
  Value: '值',
  'Its lines end with CRLF.': '各行以 CRLF 结尾。',
  'Protobuf stores no names: #2 is field 2 of this kind, for most kinds its spec.':
    'Protobuf 不保存字段名：#2 是此类对象的第 2 个字段，通常是 spec。',
  'Only a part of the values is compared.': '只比较了值的一部分。',
  Difference: '差异',
  'The values differ, but not in this form. Try another one.': '两个值不同，但在此显示方式下看不出来。请换一种方式。',
  'No difference.': '没有差异。',
  '⋯ line {rest}': '⋯ 第 {rest} 行',
  '{left} more lines are not shown.': '另有 {left} 行未显示。',

  // store/view.tsx
  'Parts of the store': '存储的各部分',
  'Which store': '选择存储',

  // units.ts
  min: '分钟',
  h: '小时',
  d: '天',
  'and {n} more': '另有 {n} 个',
} as const;

/** The label of the button that switches language, by the current language. */
export const OTHER_LANGUAGE_NAME = { en: '中文', zh: 'English' } as const;
