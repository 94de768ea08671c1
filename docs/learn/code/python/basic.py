"""Basic Paxos: one value is chosen, and no other one ever is. A node receives a message and returns its answer, if it
has one. The network may lose, delay and duplicate messages, and any node may restart."""

from collections import defaultdict, namedtuple
from dataclasses import dataclass

ACCEPTORS = 3
MAJORITY = ACCEPTORS // 2 + 1

# A ballot is ten times the round, plus the proposer (1 to 9). So ballots are ordered, and no two proposers share one.
Vote = namedtuple("Vote", "ballot value")
Message = namedtuple("Message", "kind ballot value vote", defaults=(None, None))


@dataclass
class Disk:
    """All that survives a restart. It is written before the answer leaves."""

    promised: int = 0
    vote: Vote | None = None
    round: int = 0


class Acceptor:
    def __init__(self, disk):
        self.disk = disk

    def receive(self, sender, message):
        if message.kind == "prepare":
            if message.ballot <= self.disk.promised:
                return Message("rejected", self.disk.promised)
            self.disk.promised = message.ballot
            return Message("promised", message.ballot, vote=self.disk.vote)
        if message.kind == "accept":
            if message.ballot < self.disk.promised:
                return Message("rejected", self.disk.promised)
            self.disk.promised = message.ballot  # A vote is a promise, too: the Prepare may never have arrived.
            self.disk.vote = Vote(message.ballot, message.value)
            return Message("accepted", message.ballot, message.value)


class Proposer:
    def __init__(self, number, disk):
        self.number = number
        self.disk = disk
        self.ballot = None

    def propose(self, value):
        """Phase 1. Call it again if nothing is chosen in time."""
        self.disk.round += 1
        self.ballot = self.disk.round * 10 + self.number
        self.value = value
        self.promises = {}
        return Message("prepare", self.ballot)

    def receive(self, sender, message):
        if message.kind == "rejected":
            self.disk.round = max(self.disk.round, message.ballot // 10)
        if message.kind != "promised" or message.ballot != self.ballot:
            return None
        self.promises[sender] = message.vote
        if len(self.promises) < MAJORITY:
            return None

        # Phase 2. The vote with the highest ballot may have completed a majority, so its value replaces our own.
        votes = [vote for vote in self.promises.values() if vote]
        if votes:
            self.value = max(votes, key=lambda vote: vote.ballot).value
        self.ballot = None  # One value per ballot: a late promise changes nothing.
        return Message("accept", message.ballot, self.value)


class Learner:
    def __init__(self):
        self.voters = defaultdict(set)

    def receive(self, sender, message):
        """Phase 3. A value is chosen when a majority of different acceptors has voted for it at one ballot."""
        if message.kind == "accepted":
            self.voters[message.ballot].add(sender)
            if len(self.voters[message.ballot]) >= MAJORITY:
                return Message("chosen", message.ballot, message.value)
