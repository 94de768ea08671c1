/**
 * The Chinese translations for the console's server, grouped by the first file that uses them. shared/base/translation.ts describes
 * the format.
 */
export const CHINESE = {
  // console.ts
  '{source}|local cluster': '端口基数为 {portBase} 的本地集群',

  // members/certificates.ts
  expired: '已过期',
  'under a day': '剩余不到一天',
  '{days} day': '剩余 {days} 天',
  '{days} days': '剩余 {days} 天',

  // members/change.ts
  'no quorum': '没有法定人数',
  'not every loss': '并非任意一个',
  'any {losses} loss': '任意 {losses} 个',
  'any {losses} losses': '任意 {losses} 个',
  '{difference}|leaves': '接受者 {id} 连同磁盘 {oldDisk} 退出。',
  '{difference}|joins': '接受者 {id} 在 {address} 加入，磁盘为 {disk}。',
  '{difference}|disk': '接受者 {id} 在 {address} 改用磁盘 {disk}；磁盘 {oldDisk} 永不再计入。',
  '{difference}|moves': '接受者 {id} 从 {oldAddress} 迁到 {address}。',
  '{difference}|quorum': '法定人数系统由 {oldQuorum} 变为 {quorum}。',
  '{risk}|unreached':
    '有提议者或学习者联系不到接受者 {acceptor}。变更之后联系不到法定人数的角色将无法工作。请先开放网络。',
  '{risk}|unchecked': '部分提议者或学习者没有说明能否联系到新的接受者。',
  '{risk}|stops': '此变更会使集群停止：接受者 {cutOff} 现在无法投票，而变更之后其余接受者不构成法定人数。',
  '{risk}|full': '接受者 {acceptor} 的磁盘已满：没有空间存放新的磁盘日志，在腾出空间之前不会投票。请先腾出空间。',
  '{risk}|noLearner':
    '被询问的接受者没有连着学习者。新的领导者需要学习者，所以变更之后，在有学习者运行之前日志不接收值。',
  '{risk}|noQuorumNow': '应答的现有接受者太少，无法就变更达成一致。见 docs/run/backup.md#after-losing-a-majority。',
  '{risk}|noQuorumThen': '变更之后能参与的接受者太少，所以变更会被拒绝。',
  '{risk}|unlearned': '变更之后，应答的提议者和学习者共同听到的接受者不构成法定人数，所以什么都无法学到。',
  '{risk}|fewLearners':
    '这些接受者需要 {learners} 个学习者，才能在容忍更多失效的同时，在一个学习者停机时继续裁剪。请增加学习者。',
  '{risk}|fewCopies': '只有部分学习者正在运行并持有全部已裁剪的值。其余学习者追上之后，集群才能容忍更多失效。',
  '{risk}|noReserve': '变更之后，再失去一个接受者就可能使集群停止。',
  '{risk}|weaker': '变更之后，集群能容忍的失效更少。',
  '{risk}|noGain': '集群的接受者增多，但能容忍的失效并不增多。',

  // members/move.ts
  'It asks the acceptors for promises at a higher ballot. Proposals wait meanwhile.':
    '它以更高的编号请求接受者作出承诺。在此期间提案需要等待。',
  'Chosen values, the acceptors and the losses that they survive stay as they are.':
    '已选定的值、接受者及其能容忍的失效都保持不变。',
  'Proposer {to} reaches no learner. A new leader needs one, so afterwards the log takes no values until one is back.':
    '提议者 {to} 联系不到学习者。新的领导者需要学习者，所以迁移之后，在学习者恢复之前该日志不接收值。',
  'Proposer {to} takes the log over from proposer {from}.': '提议者 {to} 从提议者 {from} 接管该日志。',
  'The log has no leader.': '该日志没有领导者。',
  'No proposer that answers leads the log.': '有应答的提议者都没有领导该日志。',
  '{now} Proposer {to} becomes its leader.': '{now}提议者 {to} 将成为它的领导者。',
  'Proposer {id} does not answer, and may be the leader.': '提议者 {id} 没有应答，它可能是领导者。',
  'The state of proposer {id} is “{state}”, so the move may fail.': '提议者 {id} 的状态是“{state}”，迁移可能失败。',
  'Too few acceptors take part to elect a leader. The log may be left without one.':
    '能参与的接受者太少，无法选出领导者。该日志可能因此没有领导者。',

  // members/view.ts
  'No disk that has left is needed any more.': '不再需要任何已退出的磁盘。',
  'The acceptors that answer have finished this change. Delete no old disk until the others answer, too.':
    '有应答的接受者都已完成此变更。其余接受者应答之前，不要删除任何旧磁盘。',
  'A role that starts may now find the acceptors only through a learner. Check that one is ready before you stop the last of those in --acceptors.':
    '角色启动时可能只能通过学习者找到接受者。停止 --acceptors 中的最后一个接受者之前，请确认有学习者已就绪。',
  '{complete} of {count} acceptors are complete': '{count} 个接受者中 {complete} 个已完成',
  'The change is done: {progress}. {disks}': '变更已完成：{progress}。{disks}',
  'The change to configuration {number} is under way: {progress}. Delete no disk yet.':
    '正在变更到配置 {number}：{progress}。先不要删除任何磁盘。',
  'does not answer on its disk': '未以它的磁盘应答',
  'does not take part yet': '尚未参与',
  'is asking which logs to copy': '正在列出日志',
  'has copied {copied} of {logs} logs': '已复制 {logs} 个日志中的 {copied} 个',
  'A further change has votes, and is not known to be agreed: {proposed}.':
    '另一项变更已有投票，尚不确定是否已达成一致：{proposed}。',
  'Renew the certificates of {expiring}.': '请更新{expiring} 的证书。',
  'the first, from the settings': '第一个配置，来自设置',
  'change not known': '变更内容未知',
  'the same acceptors and quorum system': '接受者和法定人数系统不变',
  replace: '替换接受者',
  move: '迁移接受者',
  add: '添加接受者',
  remove: '移除接受者',
  'set the quorum system': '设置法定人数系统',
  ', |between steps of a change': '，',

  // members/quorums.ts
  'No quorum: no write can be committed.': '没有法定人数：无法提交任何写入。',
  'Logs with a leader go on, but no leader can be elected.': '有领导者的日志照常工作，但无法选出新的领导者。',
  'The acceptors have a quorum, and survive the loss of any one of them.':
    '接受者已达到法定人数，并能容忍再失去任意 {safe} 个。',
  'The acceptors have a quorum, and survive the loss of any {safe} of them.':
    '接受者已达到法定人数，并能容忍再失去任意 {safe} 个。',
  'The acceptors have a quorum, but trimmed values are not on a second learner.':
    '接受者已达到法定人数，但没有第二个学习者持有已裁剪的值。',
  'The acceptors have a quorum, but cannot spare acceptor {ids}.': '接受者已达到法定人数，但不能再失去接受者 {ids}。',
  'The acceptors have a quorum, but cannot spare acceptor {anyOf}.':
    '接受者已达到法定人数，但不能再失去接受者 {ids} 中的任何一个。',
  'survived only if a learner with all data is left': '只有还剩一个持有全部数据的学习者时才能容忍',
  'always survived': '总能容忍',
  'always stops the cluster': '总会使集群停止',
  'at best, current leaders go on': '至多现任领导者能继续',
  'survived in {good} of {count} cases': '{count} 种情况中 {good} 种能容忍',
  'survived in {good} of {count} cases; in {warn}, only current leaders go on':
    '{count} 种情况中 {good} 种能容忍；{warn} 种只有现任领导者能继续',
  'not possible': '不可行',
  '{whole} of {count} quorum available': '{count} 组中 {whole} 组可用',
  '{whole} of {count} quorums available': '{count} 组中 {whole} 组可用',
  'this system has no fast quorums': '此系统没有快速法定人数',
  'one of these sets': '这些集合之一',
  'a weight of {least} of {most}': '总权重 {most} 中的 {least}',
  'one of each column': '每列一个',
  'a whole column': '完整的一列',
  'all {size}': '全部 {size} 个',
  'any {count} of {size}': '{size} 个中的任意 {count} 个',

  // members/rows.ts
  'not a member': '不是成员',
  'lost its disk': '磁盘已丢失',
  spare: '备用',
  'does not answer': '没有应答',
  'not known': '未知',

  // overview/draw.ts
  'no answer yet': '尚未应答',
  'Checking whether clients can read and write': '正在检查客户端能否读写',
  ', but ': '，但',
  ': ': '：',
  'there are {length} problems': '有 {length} 个问题',
  'look at {names}': '请查看{names}',
  'The members do not agree on a quorum system.': '成员没有给出一致的法定人数。',
  'proposer {id} reaches {count} of them': '提议者 {id} 只能联系到其中 {count} 个',
  'none needed now': '目前不需要',
  'open for fast votes': '可快速投票',
  'ended, or not learned': '已结束，或尚未学到',
  'no learner': '没有学习者',
  'no quorum|in the overview': '达不到法定人数',
  'no room': '没有空间',
  'no leader': '没有领导者',
  'took over from proposer {before}': '接替了提议者 {before}',

  // overview/live.ts
  ready: '就绪',
  waiting: '等待中',
  'leads {logs}': '领导 {led} 个日志',
  'fsync {duration}': '落盘 {duration}',
  '{slots} behind': '落后 {lag} 个槽位',
  'keeps up': '没有落后',
  'keeps up in the first {logsMax} logs': '前 {logsMax} 个日志没有落后',
  'slot {applied}': '槽位 {applied}',
  '1 proposal': '1 个提案',
  'a leader': '领导者',
  'the votes of a quorum': '法定人数的投票',
  'the leader to send them': '领导者发出它们',

  // overview/recorded.ts
  'Messages were sent, and the recording does not show them arrive: a link is cut, or a member is down.':
    '消息已发出，但记录中没有它们到达：链路中断，或者有成员停止了。',
  'not heard': '听不到',
  'not seen': '未出现',
  seen: '已出现',
  'just now': '刚才',
  '{duration} ago': '{duration} 前',
  'No value has been chosen so far': '至此还没有值被选定',
  'At this moment, the last value was chosen {ago}': '在这一时刻，最近一个值选定于 {ago}',
  'A recording shows what happened, not what was possible.': '记录只说明发生了什么，不说明什么是可能的。',
  'The last remark: {remark}': '最近的备注：{remark}',
  '{voting} of {acceptors} acceptors are seen and heard. A recording does not name the quorum system.':
    '{acceptors} 个接受者中有 {voting} 个已出现且未失去联系。记录中没有法定人数的设置。',
  'none seen': '未见领导者',

  // play.ts
  'No page showed it any more.': '已经没有页面在显示它。',
  'The console has stopped.': '控制台已停止。',
  'It was stopped.': '导览已被停止。',

  // play/faults.ts
  'a fault at {member}': '{member} 上的故障',

  // play/playground.ts
  'No value is proposed yet.': '还没有提议任何值。',
  'No answer from {names}: faults there are not known.': '{names} 没有应答：那里有哪些故障不得而知。',
  'The console cannot propose values.': '控制台无法提议。',
  'The console has stopped proposing values.': '控制台已停止提议。',
  'Healed: the faults of this console.': '已修复：本控制台制造的故障。',
  'Fault: {fault}.': '故障：{fault}。',
  'all faults': '所有故障',
  'Healed: {fault}.': '已修复：{fault}。',
  'Faults are switched off at {members}, as they should be in production. To play, start a cluster with --faults: npm start -- --faults':
    '{members} 关闭了故障注入，生产环境本应如此。想动手试试，请用 --faults 启动集群：npm start -- --faults',
  'A tour is running. It has the cluster to itself until it ends.': '导览正在进行。结束之前，集群归它独用。',

  // play/task.ts
  'Acceptors vote on every value. Cut one of them off. What do you think: will values still be chosen?':
    '接受者为每个值投票。切断其中一个。猜一猜：值还会被选定吗？',
  'Too few acceptors are left now. Watch the next value.': '现在剩下的接受者不够了。看看下一个值。',
  'It went on deciding, but it has no acceptor to spare now. Make it stop with one click.':
    '它还在继续决定，但已经没有多余的接受者了。只点一下，让它停下。',
  'It went on deciding. Cut acceptors off, one by one, until it stops.':
    '它还在继续决定。一个一个地切断接受者，直到它停下。',
  'It has stopped: too few acceptors can vote. It waits rather than guesses, because for all it knows, the others are choosing another value. Now heal it. How few acceptors are enough?':
    '它停下了：能投票的接受者不够。它宁可等待也不猜测，因为它无从知道其余的接受者是否正在选定别的值。现在把它修好。最少要几个接受者？',
  'A quorum is a set of acceptors that is enough to decide. Every new leader must hear from one of those that voted, so nothing that was chosen is lost.':
    '法定人数就是足以作出决定的一组接受者。每个新领导者都必定问到其中一个投过票的，所以被选定的值不会丢失。',
  'That is a quorum: any {needed} of the {all} acceptors, no matter which. Two such groups always share an acceptor, which remembers its vote, so they can never choose different values for one slot.':
    '这就是法定人数：{all} 个接受者中的任意 {needed} 个，不论是哪几个。任何两组都至少共有一个接受者，它记得自己的投票，所以两组绝不会为同一个槽位选定不同的值。',
  'acceptor {all}': '接受者 {all}',
  'acceptors {others} and {last}': '接受者 {all}',
  ' after {seconds} s': '等了 {seconds} 秒后',
  ' It takes {needed} votes.': '需要 {needed} 票。',
  ': {who} voted.{takes}': '：{who} 投了票。{takes}',
  '.': '。',
  'Value {value} was chosen{after}{by}': '值 {value} {after}被选定{by}',
  'Value {value} is stuck{cause}.': '值 {value} 卡住了{cause}。',
  ': {cause}': '：{cause}',
  '. {title}': '。{title}',
  'Value {value} waits. Members take some seconds to notice a change.': '值 {value} 在等待。成员要过几秒才能察觉变化。',

  // play/tour.ts
  'Played again, with another log.': '换了一个日志重新演示。',
  'All {all} statements match the members’ events.': '全部 {all} 个论断都与成员的事件相符。',
  'The tour has failed.': '导览失败了。',
  'Nobody pressed Next for {faultMinutes} minutes.': '{faultMinutes} 分钟内没有人按“下一步”。',
  '{outcome} Its faults are healed.': '{outcome}它的故障已修复。',
  '{outcome} No answer from {names}: its faults there may last up to {minutes} minutes. Use “Heal everything”.':
    '{outcome}{names} 没有应答：那里的故障可能还会持续最多 {minutes} 分钟。请使用“全部修复”。',

  // play/words.ts
  '{member} is no longer cut off': '{member} 不再被切断',
  'messages of {member} are no longer delayed': '{member} 的消息不再延迟',
  '{member} runs again': '{member} 恢复运行',
  '{member} is started again': '{member} 已重新启动',
  'the link between {member} and {to} is no longer cut': '{member} 与{to} 之间的链路不再被切断',
  'messages from {member} to {to} are no longer dropped': '{member} 发给{to} 的消息不再被丢弃',
  '{member} is cut off from all members': '{member} 与所有成员的联系被切断',
  'messages of {member} are {delayMs} ms late': '{member} 的消息晚到 {delayMs} 毫秒',
  '{member} is paused (SIGSTOP)': '{member} 被暂停（SIGSTOP）',
  '{member} is killed (SIGKILL)': '{member} 被杀死（SIGKILL）',
  'the link between {member} and {to} is cut': '{member} 与{to} 之间的链路被切断',
  'messages from {member} to {to} are lost': '{member} 发给{to} 的消息全部丢失',

  // proposals/listing.ts
  'Members keep only their latest steps, and none over a restart.': '成员只保留最近的步骤，重启后全部清空。',
  'Values are not searched. Keys are, if your user may read them, in the last 10,000 revisions that are not compacted.':
    '不搜索值。键只在最近 10,000 个未压缩的修订号中搜索，且你的用户须有权读取。',
  'Values are not searched, and a recording has no keys: find a write by its revision (rev 17) or slot (#17).':
    '不搜索值，记录中也没有键：请按修订号（rev 17）或槽位（#17）查找写入。',
  'That proposer reports no waiting proposals in this log any more.': '该提议者已不再报告此日志中有等待的提案。',
  'There is no such store.': '没有这个存储。',
  'this proposal': '这个提案',
  'revision {revision}': '修订号 {revision} ',
  'The way of {what} is not known from this recording.': '{what}的路径无法从这份记录得知。',
  'The way of {what} is not known: the members that answer do not remember it. {forgetful}':
    '{what}的路径已无从得知：有应答的成员都不记得它。{forgetful}',
  'a gap: the steps of slots {slots} of {place} are not known': '此处有缺口：{place}的槽位 {slots} 的步骤无从得知',
  'a gap: the steps of slot {slots} of {place} are not known': '此处有缺口：{place}的槽位 {slots} 的步骤无从得知',
  'The members that answer remember no write.': '有应答的成员不记得任何写入。',
  'No recent proposal matches.': '近期的提案中没有符合条件的。',
  'Nothing in the recording matches.': '记录中没有符合条件的内容。',

  // proposals/live.ts
  'What {some} of {all} members remember': '{all} 个成员中的 {some} 个所记得的',
  '{told} · no answer from {who}': '{told} · {who} 没有应答',

  // proposals/names.ts
  'no-op': '空操作',
  compacted: '已压缩',
  'no right to read': '无权读取',
  'the keys of {place} cannot be named': '无法列出{place}的键',

  // proposals/recorded.ts
  ' {missing} more are missing or left out.': '另有 {missing} 个缺失或被略去。',
  'A recording of {all} events.{rest}{lacks}': '一份记录，含 {all} 个事件。{rest}{lacks}',
  ' It has the revisions of stores, but not their keys.': '其中有存储的修订号，但没有键。',
  ' It has neither the revisions nor the keys of stores.': '其中既没有存储的修订号，也没有键。',

  // proposals/search.ts
  slot: '槽位',
  revision: '修订号',

  // proposals/shown.ts
  chosen: '已选定',
  refused: '被拒绝',
  unknown: '结果未知',
  'Some steps are not known. A missing mark is not a lost message.': '有些步骤无从得知。缺少标记并不表示消息丢失。',
  'does not remember that time': '不记得那段时间',
  'no step': '没有步骤',
  'rev. {range}: {why}': '修订号 {range}：{why}',
  'rev. {range}': '修订号 {range}',
  'changes no key': '未改动任何键',
  '{count} commands': '{count} 条命令',
  'a command': '{count} 条命令',
  '{count} proposals': '{count} 个提案',
  'a proposal': '一个提案',
  'the promises for ballot {ballot} are no longer known': '编号 {ballot} 的承诺已无从得知',
  '{who} promised ballot {ballot}, the first of them {ago} earlier. One promise serves all later slots':
    '{who} 承诺了编号 {ballot}，最早的在 {ago} 之前。一次承诺适用于之后的所有槽位',
  '{who} has {proposals} for {log} without an answer, for up to {waited}':
    '{who}有 {count} 个发往{log}的提案尚无答复，最长已等待 {waited}',
  'and it had no effect': '它没有生效',
  'but it may still be chosen': '但它仍可能被选定',
  '{who} gave it up in {log}, {effect}': '{who}在{log}中放弃了它，{effect}',
  'it was chosen in slot {slots} of {log}': '它在{log}的槽位 {slots} 被选定',
  '{count} proposals were chosen in slots {slots} of {log}': '{count} 个提案在{log}的槽位 {slots} 被选定',
  ' with {votes}': '，得到 {count} 票',
  ', applied by {learners}': '，已由 {applied} 个学习者应用',
  ', and answered after {duration}': '，{duration} 后得到答复',
  'after a collision, ': '发生冲突之后，',
  'after {who} became the leader, ': '{who}成为领导者之后，',
  'passed by {from} to {who}, ': '经{from}转发给{who}，',

  // proposals/time.ts
  'the disk of {who}': '{who}的磁盘',
  'applying it at {who}': '{who}应用它',
  'the wait for votes': '等待投票',
  'messages to and from the acceptors': '与接受者之间的消息',
  'the wait for a leader’s promises': '等待领导者获得承诺',
  'the wait for a slot at {who}': '在{who}处等待槽位',
  'the way from {who} to the leader and back': '{who}与领导者之间的往返',
  'a step that is no longer known': '某个已无从得知的步骤',
  '{told}: {duration}': '{told}：{duration}',

  // proposals/words.ts
  'the store': '存储',
  'store {number}': '存储 {number}',
  'log {name}': '日志 {name} ',
  '{who} {action}': '{who}{action}',
  'campaigns for {log}': '竞选{log}的领导者',
  'leads {log} now': '现在领导{log}',
  'no longer leads {log}': '不再领导{log}',
  '{rejection} ({log})': '{rejection}（{log}）',
  'sees a collision of fast proposals in {log}': '发现{log}中的快速提案发生冲突',
  'gets no quorum for {log}': '在{log}中未得到法定人数',
  'stood still for {why}': '停顿了 {why}',
  'a client opens its session': '客户端打开会话',
  'the {role}s': '各{role}',
  '{role} {id}': '{role} {id} ',
} as const;
