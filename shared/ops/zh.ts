/**
 * The Chinese translations for shared/ops, grouped by the first file that uses them. shared/base/translation.ts describes
 * the format.
 */
export const CHINESE = {
  // demo/basic.ts
  'A duel: {p1} wants {first}, {p2} wants {second}': '对决：{p1} 想要 {first}，{p2} 想要 {second}',
  'Phase 1 of {p1}, which cannot reach {away}. The promise of {held} is delayed, so that we can step in between the phases.':
    '{p1} 的第一阶段；它联系不上 {awayList}。{held} 的承诺被延迟，好让我们在两个阶段之间插手。',
  '{p1} is let back in. Its client is still waiting, so it tries again, at a higher ballot.':
    '{p1} 重新连上。它的客户端还在等，所以它用更高的编号再试一次。',
  'Client 1 hears that {first} was chosen: its own value.': '客户端 1 得知 {first} 被选定：正是它自己的值。',
  'That is what every reader finds in slot 0 from now on.': '从今以后，每个读者在槽位 0 读到的都是它。',
  'A majority promised ballot {ballot}. Nobody reported a vote, so {p1} was free to send its own value.':
    '多数派承诺了编号 {ballot}。没有谁报告投过票，所以 {p1} 可以发送自己的值。',
  'Its Accept({ballot}, {first}) reached only {last}. Then {p1} was cut off from all acceptors.':
    '它的 Accept({ballot}, {first}) 只到达了 {last}。随后 {p1} 与所有接受者的联系都被切断。',
  'One vote is no majority: nothing is chosen. But who could know that?':
    '一票不是多数派：什么都没有被选定。可是谁能知道这一点呢？',
  'Now {p2} wants {second} in the same slot. It reaches every acceptor except {away}: just a majority.':
    '现在 {p2} 想在同一个槽位放入 {second}。除了 {awayList}，它能联系上所有接受者：刚好是多数派。',
  'The ballot of {p2} is higher, so its promises shut the first one out.':
    '{p2} 的编号更高，所以它得到的承诺把第一个提议者挡在了门外。',
  'One promise reported a vote for {first}. It may have been the decisive one: {p2} cannot ask {away}.':
    '有一个承诺报告了投给 {first} 的票。那可能是决定性的一票：{p2} 问不到 {awayList}。',
  'So it gives up {second} and proposes {first}: the value of the highest ballot that was reported.':
    '于是它放弃 {second}，改提 {first}：报告中编号最高的那个值。',
  'A majority voted for it: {first} is chosen.': '多数派投了票：{first} 被选定。',
  'Client 2 hears that {first} was chosen, which was not its own value.':
    '客户端 2 得知 {first} 被选定，那不是它自己的值。',

  // demo/demos.ts
  'Two proposers duel over one decision; the second has to take the value of the first.':
    '两个提议者争夺同一个决定；第二个不得不采用第一个的值。',
  'A leader is elected and streams; it is lost, and another finishes its half-done slot.':
    '选出领导者，连续写入；领导者失联后，另一个提议者完成它做了一半的槽位。',
  'A minority is cut off, then a majority: what goes on, what waits, and what clients hear.':
    '先切断少数派，再切断多数派：什么继续，什么等待，客户端听到什么。',
  'Learners count votes; one falls behind, and catches up.': '学习者计票；其中一个落后，又追了上来。',
  'A value in two message delays; two that collide, and both recoveries; too few acceptors.':
    '两次消息延迟选定一个值；两个值冲突，以及两种恢复；接受者不够的情形。',

  // demo/fast.ts
  'Fast Paxos: straight to the acceptors, without a leader': 'Fast Paxos：不经领导者，直接找接受者',
  "The proposers' metrics confirm it.": '提议者的指标证实了这些。',
  'A new decree is open at ballot zero: any proposer may send a value, and each acceptor votes for the first one that arrives. {quorum} of {acceptors} acceptors are a fast quorum. {p1} sends "{one}".':
    '新法令在零号编号上开放：任何提议者都可以发送值，每个接受者投票给最先到达的那个。{acceptors} 个接受者中的 {quorum} 个构成快速法定人数。{p1} 发送“{one}”。',
  'A fast quorum voted for it. Nobody led, and nobody was asked for a promise.':
    '快速法定人数投了票。没有领导者，也没有谁被要求承诺。',
  'The learner knew after two message delays: proposer, acceptor, learner.':
    '学习者在两次消息延迟后就知道了：提议者、接受者、学习者。',
  'So did the proposer, which counts the same votes. Through a leader elsewhere, it would be four.':
    '提议者也一样，它数的是同样的票。如果经过别处的领导者，就要四次。',
  'The client hears that its value took the fast path.': '客户端得知它的值走了快速路径。',
  'Another decree. {p1} wants {red}, {p2} wants {blue}, at the same time. {order} So no value may get the {fast} votes that it takes.':
    '另一个法令。{p1} 想要 {red}，{p2} 同时想要 {blue}。{order}所以可能没有哪个值能得到所需的 {fast} 票。',
  'They collide: the votes are split, and no value can get a fast quorum any more.':
    '它们冲突了：票被分散，任何值都不可能再得到快速法定人数。',
  'A proposer notices that by itself: a refusal names the value that was first.':
    '提议者自己就能发现：拒绝消息里写着先到的那个值。',
  '{winner} recovers with both phases of ballot {ballot}. It must take a value that may have been chosen, judging by the votes that the promises report.':
    '{winner} 用编号 {ballot} 走完两个阶段来恢复。它必须根据承诺报告的投票，采用可能已被选定的值。',
  'A majority votes for it: chosen.': '多数派投了票：被选定。',
  'Both clients hear the same value, and one of them that it was its own.':
    '两个客户端得知同一个值，其中一个得知那是它自己的。',
  'Again {red} and {blue} at the same time. {order} The next slot at {ballot} will collide. (A proposer that has not heard of that ballot first tries slot 0, and is rejected.)':
    '再一次同时提议 {red} 和 {blue}。{order}编号 {ballot} 上的下一个槽位将发生冲突。（还不知道这个编号的提议者会先试槽位 0，并被拒绝。）',
  'They collide in slot {slot}.': '它们在槽位 {slot} 冲突。',
  '{leader} opened the ballot, so it received every vote. It treats them as promises for the next ballot and asks for votes at once, without a Prepare.':
    '这个编号是 {leader} 开启的，所以它收到了每一票。它把这些票当作下一个编号的承诺，不发 Prepare 就直接请求投票。',
  'Four message delays, collision included. Only the opener may do this, and only for this slot.':
    '连同冲突在内，共四次消息延迟。只有开启者可以这样做，而且只限这个槽位。',
  'One value got slot {slot}, the other one a later slot. Each took effect once.':
    '一个值得到槽位 {slot}，另一个得到后面的槽位。各生效一次。',
  'Now a log with a leader: two values through Multi-Paxos, then a FAST one at a proposer that does not lead. (Clients open sessions, which take slots as well.)':
    '现在是有领导者的日志：两个值走 Multi-Paxos，然后把一个 FAST 值交给不是领导者的提议者。（客户端会打开会话，会话也占用槽位。）',
  'The log is led, so the FAST value goes to the leader like any other: path {path}, and two more messages.':
    '日志有领导者，所以 FAST 值和别的值一样转给领导者：路径为 {path}，多了两条消息。',
  'Because of the FAST value, {leader} soon steps down and opens the log: phase 1 at a fast ballot of its own, and then Any.':
    '因为有 FAST 值，{leader} 很快放弃领导权并开放日志：在自己的快速编号上走完第一阶段，然后发送 Any。',
  'At {ballot}, from slot {first} on, acceptors again vote for the first value that arrives.':
    '在编号 {ballot} 上，从槽位 {first} 起，接受者又投票给最先到达的值。',
  '{away} cannot reach anybody. A majority is left, but no fast quorum in time: that takes {fast}.':
    '{awayList} 联系不上任何人。多数派还在，但来不及凑齐快速法定人数：那需要 {fast} 个。',
  '{away} cannot reach anybody. Messages from {p1} to {slow} are {slowMs} ms late. A majority is left, but no fast quorum in time: that takes {fast}.':
    '{awayList} 联系不上任何人。{p1} 发给 {slow} 的消息晚到 {slowMs} 毫秒。多数派还在，但来不及凑齐快速法定人数：那需要 {fast} 个。',
  'Too few votes came in time. That is all a proposer can know.': '及时到达的票太少。提议者只能知道这么多。',
  'So it falls back to the classic way, at ballot {ballot}: a majority promised, and voted.':
    '于是它退回经典方式，编号为 {ballot}：多数派作出承诺并投了票。',
  'The client gets its answer, later, and hears why.': '客户端晚一些得到回答，也得知了原因。',
  '{one} is first at {near}, {two} at {far}: their other messages are {holdMs} ms late.':
    '{one} 先到 {nearList}，{two} 先到 {farList}：它们的其他消息晚到 {holdMs} 毫秒。',

  // demo/learner.ts
  'Learning: nobody announces a decision; every learner counts votes': '获知：没有人宣布决定，每个学习者自己计票',
  'One value for a new log. Acceptors tell the learners about each vote. (A client also opens a session, which takes slot 0.)':
    '给新日志一个值。接受者把每一票都告诉学习者。（客户端还会打开一个会话，占用槽位 0。）',
  '{each} itself counted a majority.': '{each} 自己数出了多数派。',
  '{late} is cut off from the acceptors and the other learners, and three more values are proposed.':
    '切断 {late} 与接受者及其他学习者的联系，然后再提议三个值。',
  '{on} has them: a learner that is away delays nobody.': '{on} 得到了它们：缺席的学习者不会耽误任何人。',
  '{late} knows none of them.': '{late} 一个也不知道。',
  'It still answers readers with what it has: old, but in order.': '它仍然用已有的内容回答读者：是旧的，但顺序没错。',
  '{late} is let back in. It hears about a slot, notices the gap before it, and asks for what it missed.':
    '{late} 重新连上。它听说了某个槽位，发现前面有空缺，于是索要错过的内容。',
  'It has everything up to slot {end}.': '直到槽位 {end} 的内容它都有了。',
  'Values may be learned in any order, but are applied slot by slot.':
    '值可以按任意顺序获知，但总是一个槽位接一个槽位地应用。',
  'Both learners hold the same.': '两个学习者的内容相同。',

  // demo/multi.ts
  'A log: one leader, one phase 1, many values': '日志：一个领导者，一次第一阶段，许多值',
  'The first value of a new log. Nobody leads it, so a proposer runs phase 1, for all slots at once, and becomes the leader. (A client also opens a session, which takes slot 0.)':
    '新日志的第一个值。它还没有领导者，所以一个提议者为所有槽位一次走完第一阶段，成为领导者。（客户端还会打开一个会话，占用槽位 0。）',
  '{leader} leads with ballot {ballot}: a majority promised it.':
    '{leader} 以编号 {ballot} 领导：多数派承诺了这个编号。',
  'Three more values. The promises hold for all later slots, so each value only takes phase 2.':
    '再来三个值。承诺对以后的所有槽位都有效，所以每个值只需要第二阶段。',
  'Phase 1 was not repeated.': '第一阶段没有重复。',
  '{leader} is cut off from all acceptors except {a1}, and a client gives it one more value, "{half}". ({others} cannot reach any acceptor for now, so that nobody continues before we have looked.)':
    '{leader} 只能联系上 {a1} 这一个接受者，这时客户端又交给它一个值“{half}”。（{othersList} 暂时联系不上任何接受者，免得我们还没看清就有人接手。）',
  'Slot {slot} is half done: {a1} voted, no majority did, and the leader {how}.':
    '槽位 {slot} 只完成了一半：{a1} 投了票，但不够多数派，而领导者{how}。',
  'The client has no answer, so it retries at {others}, under the same id. There, phase 1 has to run again. ({away} cannot be reached, so {a1} is part of every majority.)':
    '客户端没有得到回答，于是用同一个 id 向 {othersList} 重试。那里必须重新走第一阶段。（{awayList} 联系不上，所以每个多数派都包含 {a1}。）',
  '{next} ran phase 1 with a higher ballot.': '{next} 用更高的编号走完了第一阶段。',
  'A promise reported the vote in slot {slot}, so "{half}" may have been chosen there.':
    '有一个承诺报告了槽位 {slot} 的那一票，所以“{half}”可能已经在那里被选定。',
  'So it first finishes what the old leader began: the same value in the same slot.':
    '所以它先完成旧领导者开了头的事：同一个槽位，同一个值。',
  'A majority voted for it: now it is chosen.': '多数派投了票：现在它被选定了。',
  'The client hears of the slot in which its first attempt was half done.':
    '客户端得知的槽位，正是它第一次尝试时完成了一半的那个。',
  'The log has every value once, in the order in which they came.':
    '每个值在日志里恰好出现一次，顺序与到来的顺序相同。',

  // demo/partition.ts
  'Partitions: a majority goes on; anything less waits': '分区：多数派继续工作，不够多数派就等待',
  'One value with all acceptors. Then {minority} cannot reach anybody, and another value is proposed. (A client also opens a session, which takes slot 0.)':
    '先在所有接受者都在时提议一个值。然后让 {minorityList} 联系不上任何人，再提议一个值。（客户端还会打开一个会话，占用槽位 0。）',
  'Slot {slot} is chosen all the same: a majority was there. The client noticed nothing.':
    '槽位 {slot} 照样被选定：多数派还在。客户端毫无察觉。',
  'Now {another} is cut off as well, and no majority is left. Two clients propose: one gives up after {seconds} s, the other keeps trying under the same id.':
    '现在 {another} 也被切断，多数派不复存在。两个客户端提议：一个在 {seconds} 秒后放弃，另一个用同一个 id 不断重试。',
  'Nothing is chosen. Paxos can only wait here.': '什么都没有被选定。这时 Paxos 只能等待。',
  'The hasty client is told that its value has no effect and never will: outcome none.':
    '心急的客户端被告知，它的值没有生效，也永远不会生效：结果为 none。',
  'The hasty client is told that its value may still be chosen: outcome unknown.':
    '心急的客户端被告知，它的值仍可能被选定：结果为 unknown。',
  'The acceptors are let back in.': '接受者重新连上。',
  'The patient client has its answer: slot {slot}. However often its value was sent, it took effect once.':
    '耐心的客户端得到了回答：槽位 {slot}。不管它的值发送了多少次，都只生效一次。',
  'Nothing was lost.': '什么都没有丢。',
  'The hasty value was chosen after all, as "unknown" had warned.':
    '心急的那个值最终还是被选定了，正如“unknown”所提醒的。',
  'The hasty value is not in the log.': '心急的那个值不在日志里。',

  // demo/stage.ts
  'is cut off from everybody': '与所有人的联系都被切断',
  'is dead (SIGKILL)': '已被杀死（SIGKILL）',

  // diagnosis/access.ts
  'clients can read and write': '客户端可以读写',
  'it is not known whether clients can read and write': '不知道客户端能否读写',
  'clients cannot read or write': '客户端无法读写',
  'clients can read, but cannot write': '客户端可以读取，但无法写入',
  'clients cannot write': '客户端无法写入',
  'clients cannot read, and some writes fail': '客户端无法读取，部分写入会失败',
  'clients cannot read, and cannot write to any store': '客户端无法读取，也无法写入任何存储',
  'some writes fail': '部分写入会失败',
  'some reads and writes fail': '部分读写会失败',

  // diagnosis/render.ts
  'Check that synod backup runs, and read its log. If you have ended it for good, run synodctl backup forget.':
    '请检查备份进程是否在运行，并查看其日志。如果已有意停用备份，请运行 synodctl backup forget。',
  'that is a quorum': '构成法定人数',
  'that is not a quorum': '不构成法定人数',
  'it takes {needed}': '需要 {needed} 个',
  '{voting} of {acceptors} acceptors can vote, and {takes}': '{acceptors} 个接受者中有 {voting} 个可以投票，{takes}',
  'log {name}': '日志 {name} ',
  'store {store} (log {name})': '存储 {store}（日志 {name}）',
  '{log} and {others} more': '{log}等 {count} 个日志',
  'cluster {id} answers at {at}': '集群 {id} 在 {at} 应答',
  '; ': '；',
  ready: '就绪',
  'no answer yet': '尚未应答',
  'no answer yet from {members}': '{members} 尚未应答',
  'no answer': '没有应答',
  'no member answers': '没有成员应答',
  'Check the endpoints.': '请检查成员的地址。',
  'no access': '无权访问',
  'the members that answer refuse this caller': '应答的成员拒绝此调用方',
  'Check its certificate or secret.': '请检查其证书或密钥。',
  'quorum not known': '法定人数未知',
  'the members that answer do not tell whether there is a quorum': '应答的成员没有给出法定人数',
  'too few were asked': '询问的成员太少',
  'it depends on {role}s that were not asked': '这取决于未被询问的{role}',
  'Name all of them in the endpoints.': '请给出它们全部的地址。',
  'no answer from DNS': 'DNS 没有应答',
  'the {role}s cannot be looked up': '无法查到{role}',
  'Check the name server.': '请检查域名服务器。',
  'the members belong to different clusters': '成员属于不同的集群',
  'Check the endpoints, and --cluster of these members.': '请检查地址，以及这些成员的 --cluster。',
  'quorum systems differ': '法定人数的设置不一致',
  'members with different quorum systems refuse one another': '法定人数设置不同的成员互相拒绝',
  'Give all the same --quorum.': '请给所有成员相同的 --quorum。',
  'Enough acceptors run, but the proposers are cut off from them.': '运行中的接受者足够，但提议者联系不到它们。',
  'Start the other acceptors, or repair the network to them. If their disks are lost for good, restore the cluster.':
    '请启动其余的接受者，或修复通往它们的网络。如果它们的磁盘已永久丢失，请恢复集群。',
  'no quorum': '达不到法定人数',
  'journals are full': '磁盘日志已写满',
  'Make room at the acceptors that are full.': '请为已写满的接受者腾出空间。',
  'no proposer gets answers from enough acceptors': '没有提议者得到足够多接受者的应答',
  "Check the acceptors' disks and the network.": '请检查接受者的磁盘和网络。',
  'no log has a leader, and too few acceptors are reached to elect one':
    '所有日志都没有领导者，能联系到的接受者也不足以选举',
  'Bring the others back.': '请恢复其余的接受者。',
  'no new leader can be elected': '无法选出新的领导者',
  'too few acceptors are reached to elect a leader': '能联系到的接受者不足以选出领导者',
  'Logs that have one go on. Restart no proposer until the other acceptors are back.':
    '已有领导者的日志照常运行。其余接受者恢复之前，不要重启提议者。',
  'no proposer': '没有提议者',
  'no proposer answers': '没有提议者应答',
  'Start a proposer.': '请启动一个提议者。',
  ' Until then, only logs that keep their leader take proposals.': '在此之前，只有领导者不变的日志还接收提案。',
  'no learner': '没有学习者',
  'no learner is up and connected to a quorum of acceptors': '没有连接到法定人数接受者的学习者在运行',
  'Learners serve all reads and every store. Start one, or repair its network to the acceptors.{native}':
    '所有读取和存储都由学习者提供。请启动一个，或修复它通往接受者的网络。{native}',
  'a learner that had them': '曾持有它们的学习者',
  'values are missing': '有值缺失',
  'no learner that answers has the dropped or damaged values of at least {affected}':
    '应答的学习者都没有至少{affected}中已丢弃或损坏的值',
  'no learner that answers has the dropped or damaged values of {affected}':
    '应答的学习者都没有{affected}中已丢弃或损坏的值',
  'They cannot be read, and nothing can be written there. Start {whom} with the same data as before, or see docs/run/maintain.md#when-every-copy-is-damaged.':
    '这些值无法读取，那里也无法写入。请用原来的数据目录启动{whom}，或参见 docs/run/maintain.md#when-every-copy-is-damaged。',
  'proposals may fail': '提案可能失败',
  'no proposer is ready and reaches both a quorum and a learner': '没有提议者既已就绪，又能联系到法定人数和学习者',
  'Look at the proposers.': '请查看各提议者。',
  'some logs take no new values': '部分日志不接收新值',
  'too many acceptors have no room for {logs}': '太多接受者没有空间留给{logs}',
  'Other logs go on. There is room again once enough learners hold the old values.':
    '其他日志照常运行。足够多的学习者持有旧值后，空间就会释放。',
  'some logs are stopped': '部分日志已停止',
  '{logs} cannot go on': '{logs}无法继续',
  'Other logs go on. See {command}': '其他日志照常运行。参见 {command}',
  'no store can be written': '所有存储都无法写入',
  'every running learner has a full or hanging disk, or can call no proposer':
    '每个运行中的学习者都存在磁盘已满、磁盘无响应或无法连接提议者的问题',
  'Writes to stores and state machines fail until one of them works again.':
    '在其中之一恢复之前，写入存储和状态机都会失败。',
  'a store is not served': '有存储未提供服务',
  'no running learner serves store {stores}': '没有运行中的学习者为存储 {stores} 提供服务',
  'no running learner serves stores {stores}': '没有运行中的学习者为存储 {stores} 提供服务',
  'See synodctl store list.': '参见 synodctl store list。',
  'a store is full': '有存储已写满',
  'the alarm NOSPACE refuses new data in store {stores}': '存储 {stores} 触发了 NOSPACE 告警，拒绝新数据',
  'the alarm NOSPACE refuses new data in stores {stores}': '存储 {stores} 触发了 NOSPACE 告警，拒绝新数据',
  'Reads and deletions still work. See docs/run/alerts.md#synodstorefull':
    '读取和删除不受影响。参见 docs/run/alerts.md#synodstorefull',
  'faults injected': '已注入故障',
  'faults are injected on purpose': '有人为注入的故障',
  'List them with synodctl fault list, and end them with synodctl fault heal.':
    '可用 synodctl fault list 查看，用 synodctl fault heal 结束。',
  'same id': 'id 重复',
  '{who} runs at {addresses}': '{who} 同时运行于 {addressesList}',
  'Stop the second, or give it its own --id.': '请停止第二个，或给它单独的 --id。',
  down: '无应答',
  '{who} does not answer': '{who} 没有应答',
  'denies access': '拒绝访问',
  '{who} denies access': '{who} 拒绝访问',
  "Check the caller's certificate or secret.": '请检查调用方的证书或密钥。',
  'lost its disk': '磁盘已丢失',
  '{who} has lost its disk': '{who} 的磁盘已丢失',
  'empty disk': '磁盘为空',
  '{who} has an empty disk': '{who} 的磁盘是空的',
  'disk hangs': '磁盘卡住',
  '{who} has a disk that hangs': '{who} 的磁盘卡住了',
  'A sync has taken {duration}, so it does not vote.': '一次落盘已用时 {duration}，因此它不再投票。',
  full: '已写满',
  '{who} has a journal that cannot grow': '{who} 的磁盘日志无法增长',
  'Its disk is full, or it has too many files open: see its log.': '磁盘已满，或打开的文件过多：请查看它的运行日志。',
  '{who} has a full journal': '{who} 的磁盘日志已写满',
  'It votes in no new slot. Let the learners catch up, or raise journal.bytes.max ({bytesMax}).':
    '它不再为新槽位投票。请让学习者赶上，或调高 journal.bytes.max（{bytesMax}）。',
  'stores not served': '存储未提供服务',
  '{who} has stopped or lost the list of stores': '{who} 停止或丢失了存储列表',
  'Created stores may not be served there. See docs/run/alerts.md#synodlogstopped.':
    '已创建的存储在那里可能无法使用。参见 docs/run/alerts.md#synodlogstopped。',
  'log stopped': '日志已停止',
  '{who} has STOPPED {logs}': '{who} 停止了{logs}',
  'See docs/run/alerts.md#synodlogstopped.': '参见 docs/run/alerts.md#synodlogstopped。',
  'does not hear {others}': '听不到{others}',
  'is not heard by {others}': '的消息到不了{others}',
  'is cut off from {others}': '与{others} 失去联系',
  'A one-way partition: messages in the other direction arrive.': '单向中断：反方向的消息仍能到达。',
  'They run, but messages between them do not arrive.': '它们都在运行，但彼此之间的消息无法到达。',
  partitioned: '链路中断',
  '{who} {title}': '{who} {title}',
  '{how} Check the network.': '{how}请检查网络。',
  'cannot write': '无法写入',
  '{who} can call no proposer': '{who} 无法连接任何提议者',
  'Writes to stores and state machines fail there. Check its --proposers, and firewalls.':
    '在那里写入存储和状态机都会失败。请检查它的 --proposers 和防火墙。',
  'refuses values': '拒绝新值',
  '{who} refuses new values for {logs}': '{who} 拒绝{logs}的新值',
  'A log gets a part of the journal. It is freed once enough learners hold the values.':
    '每个日志只能使用磁盘日志的一部分。足够多的学习者持有这些值后才会释放。',
  '{who} has a store that refuses new data': '{who} 有存储拒绝新数据',
  'Store {store} has the alarm NOSPACE. Make room, then run: {command}':
    '存储 {store} 触发了 NOSPACE 告警。请先腾出空间，再运行：{command}',
  'no leader': '没有领导者',
  'no leader for {logs}: {who} was the last': '{logs}没有领导者：{who} 是上一任',
  'No other proposer has taken over.': '没有别的提议者接任。',
  'no leader for {logs}: {who} is not elected yet': '{logs}没有领导者：{who} 尚未当选',
  'A new leader needs promises from a quorum, and a learner.': '新的领导者需要法定人数的承诺，以及一个学习者。',
  'log not served': '日志不可用',
  'no learner serves {logs}': '没有学习者提供{logs}',
  'Replace no disk. See {command}': '不要更换任何磁盘。参见 {command}',
  'lacks values': '缺少值',
  '{who} does not serve {logs}': '{who} 未提供{logs}',
  'It must copy values from another learner first.': '它要先从其他学习者复制值。',
  stalled: '停滞',
  '{who} has STALLED in {logs}': '{who} 在{logs}中停滞不前',
  'See {command}': '参见 {command}',
  'store not served': '存储未提供服务',
  '{who} does not serve a store': '{who} 未提供某个存储的服务',
  'slow disk': '磁盘慢',
  '{who} has a slow disk': '{who} 的磁盘很慢',
  'A sync takes {duration}, and each vote waits for one.': '一次落盘需要 {duration}，而每次投票都要等一次。',
  'slow link': '链路慢',
  '{who} has a slow link to {peers}': '{who} 到{peers} 的链路很慢',
  'A round trip takes up to {duration}: the network is slow, or a process is overloaded.':
    '一次往返最多需要 {duration}：网络慢，或者进程过载。',
  lags: '落后',
  '{who} lags by {slots}': '{who} 落后 {count} 个槽位',
  'It lacks what was chosen {seconds} s ago, most of it in the log {log}. Reads from it wait, or are old.':
    '它缺少 {seconds} 秒前已选定的值，大多在日志 {log} 中。从它读取会等待，或读到旧值。',
  '{who} reaches no phase-{phase} quorum of acceptors': '{who} 联系到的接受者达不到第 {phase} 阶段的法定人数',
  'not all proposers hear one another': '提议者之间不能全部互通',
  'Some proposals may time out. Check --proposers and firewalls.': '部分提案可能超时。请检查 --proposers 和防火墙。',
  'too few learners can call one another': '能互相连接的学习者太少',
  'They cannot compare their logs, so journals can fill. Check --learners and firewalls.':
    '它们无法比对日志，磁盘日志可能被写满。请检查 --learners 和防火墙。',
  'Start the missing learners.': '请启动缺少的学习者。',
  'Enough learners run: check their network to the acceptors.': '运行中的学习者足够：请检查它们通往接受者的网络。',
  'too few learners': '学习者太少',
  'acceptors hear fewer than the {needed} learners that must hold a value before it is trimmed':
    '一个值须由 {needed} 个学习者持有才能裁剪，而接受者听到的学习者不足此数',
  'The journals grow, and no log can be ended. {advice}': '磁盘日志会不断增长，日志也无法结束。{advice}',
  'Wait until the other learners have caught up.': '请等待其他学习者追上。',
  'Add {learners}.': '请增加 {more} 个学习者。',
  'too few copies': '副本太少',
  'no running learner is known to hold all trimmed values': '没有哪个运行中的学习者已知持有全部已裁剪的值',
  'Keep the disk of every learner.': '请保留每个学习者的磁盘。',
  'trimmed values are on only {learners}, so losing {machines} can lose data':
    '已裁剪的值只在 {copies} 个学习者上，失去 {copies} 台机器就可能丢失数据',
  'The acceptors would survive that. {advice}': '接受者本可以容忍这样的失效。{advice}',
  'zone may not fail': '可用区不能失效',
  'See docs/run/zones.md.': '参见 docs/run/zones.md。',
  'no backup': '没有备份',
  'a backup is expected, but none has reported since the learners started':
    '集群应有备份，但学习者启动后没有收到任何备份的报告',
  'backup fails': '备份失败',
  'the backup fails': '备份失败',
  'backup is empty': '备份为空',
  'the backup has no complete snapshot yet': '备份还没有完整的快照',
  'Nothing can be restored until it has one.': '在此之前无法恢复任何数据。',
  'backup is old': '备份过旧',
  'the backup lacks the last {minutes} minutes': '备份缺少最近 {minutes} 分钟的数据',
  'backup lacks a file': '备份缺少文件',
  'the backup has lost a file': '备份丢失了文件',
  'synodctl backup list shows what can be restored.': 'synodctl backup list 会列出可以恢复的时段。',
  'not ready': '未就绪',
  '{who} is not ready': '{who} 未就绪',
  'not asked': '未询问',
  'not all learners were asked': '没有询问所有{role}',
  'no {role} was asked': '没有询问任何{role}',
  'The verdict holds only if they are healthy.': '只有它们都正常，这个结论才成立。',
  'does not hear': '听不到',
  '{who} does not hear {peers}': '{who} 听不到{peers}',
  'nearly full': '将满',
  '{who} has a nearly full journal': '{who} 的磁盘日志将满',
  'See docs/run/alerts.md#synodjournalfull.': '参见 docs/run/alerts.md#synodjournalfull。',
  'protocols differ': '协议不同',
  'members with the protocols {protocols} refuse one another': '协议号为 {protocolsList} 的成员互相拒绝',
  'Stop all members, and then start them all with the newer build.': '请停止所有成员，再全部用较新的版本启动。',
  'versions differ': '版本不同',
  'members run different versions: {versions}': '成员的版本不同：{versions}',

  // diagnosis/zones.ts
  'no quorum would be left': '将没有法定人数',
  'no proposer would be left': '将没有提议者',
  'no learner would be left': '将没有学习者',
  'only its learners hold some values': '有些值只在它的学习者上',
  'zone {zone} is down. Restart no acceptor now, and watch the journals. If it will not return: synodctl zone lost {zone} (docs/run/zones.md)':
    '可用区 {zone} 已宕机。现在不要重启接受者，并留意 journal 的大小。如果它不会恢复：synodctl zone lost {zone}（docs/run/zones.md）',
  'zone {name} may fail': '可用区 {name} 可以失效',
  'zone {name} may not fail: {why}': '可用区 {name} 不能失效：{why}',
  'any one of zones {names} may fail': '可用区 {names} 中任意一个可以失效',

  // language.ts
  proposer: '提议者',
  acceptor: '接受者',
  learner: '学习者',
  client: '客户端',
  ', |between list items': '、',
  ' and ': ' 和',
  ' |between sentences': '',
  '.|full stop': '。',
  '{role} {ids}': '{role} {ids}',
  '{role}s {ids}': '{role} {ids}',

  // trace/words.ts
  propose: '提议',
  'takes it from a learner': '从学习者收到提案',
  'takes it from a client': '从客户端收到提案',
  forward: '转发',
  'takes it from another proposer': '从另一个提议者收到提案',
  prepare: '准备',
  'asks for promises for ballot {at}': '为编号 {at} 请求承诺',
  promise: '承诺',
  'promises not to vote below ballot {at}': '承诺不再为低于 {at} 的编号投票',
  quorum: '法定人数',
  'has a quorum of promises for ballot {at}': '编号 {at} 得到法定人数的承诺',
  'gets no quorum of promises for ballot {at}': '编号 {at} 未得到法定人数的承诺',
  accept: '接受',
  'asks for votes at ballot {at}': '以编号 {at} 请求投票',
  fsync: '落盘',
  'has that on its disk, and sends it': '已写入磁盘，随即发出',
  vote: '投票',
  'votes for it at ballot {at}': '以编号 {at} 为它投票',
  chosen: '选定',
  'has a quorum of votes: it is chosen': '得到法定人数的投票：值已选定',
  learned: '获知',
  'knows that it is chosen': '获知它已选定',
  applied: '应用',
  'applies it': '应用它',
  answered: '答复',
  'answers: {why}': '答复：{why}',
  'answers that it is chosen': '答复：已选定',
  reject: '拒绝',
  'rejects ballot {at}: {reason}': '拒绝编号 {at}：{reason}',
  collision: '冲突',
  'sees that no value can get a fast quorum': '发现没有哪个值能得到快速法定人数',
  recover: '恢复',
  'recovers the slot at ballot {at}': '以编号 {at} 恢复该槽位',
  'no-op': '空操作',
  'fills the slot with a no-op': '用空操作填补该槽位',
  again: '重提',
  'proposes again what phase 1 found': '重新提议第一阶段发现的值',
  'its leader was heard just now': '它刚刚听到过领导者',
  'it is below the trim floor': '该槽位低于它的下限',
  'the journal is full': '它的磁盘日志已满',
  'there are too many logs': '它的日志太多',
  'the round is above the limit': '轮次超过上限',
  'too much is waiting': '等待的请求太多',
  'voted for another value at this ballot': '它已为另一个值投票',
  'too far above the watermark': '该槽位太靠后',
  'the log has ended': '该日志已结束',
  'it is not open for fast voting there': '它未开放快速投票',
  'it has promised {higher}': '它已承诺 {higher}',
} as const;

/** In Chinese text a space follows each number or Latin name, but must not stand before punctuation. */
export const SPACES_BEFORE_PUNCTUATION = / +(?=[，。；：、）])/g;
