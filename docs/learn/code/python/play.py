"""The network, the disks and the judge: plays a script of messages (see ../README.md) on basic.py.

python3 docs/learn/code/python/play.py [SCRIPT]
"""

import sys
from collections import defaultdict
from pathlib import Path

from basic import Acceptor, Disk, Learner, Proposer

STORY = Path(__file__).resolve().parent.parent / "scripts" / "basic.txt"


class Scene:
    def __init__(self):
        self.nodes = {}
        self.disks = defaultdict(Disk)
        # Every message so far, by sender and text. It stays here, so a script can deliver it late, twice or never.
        self.sent = {}

    def node(self, name):
        if name not in self.nodes:
            self.start(name)
        return self.nodes[name]

    def start(self, name):
        """A node that starts again has its disk and nothing else."""
        if name.startswith("a"):
            self.nodes[name] = Acceptor(self.disks[name])
        elif name.startswith("p"):
            self.nodes[name] = Proposer(int(name[1:]), self.disks[name])
        else:
            self.nodes[name] = Learner()

    def step(self, who, verb, what="", *words):
        """Yields the texts of the messages that the step causes."""
        if verb == "proposes":
            yield from self.send(who, self.node(who).propose(what))
        elif verb == "restarts":
            self.start(who)
        elif verb == "->":
            for sender in who.split(","):
                yield from self.deliver(sender, what.split(","), " ".join(words))
        elif verb == "-x":
            yield "lost"
        else:
            yield f"no such step: {verb}"

    def deliver(self, sender, receivers, text):
        if (sender, text) not in self.sent:
            yield f"{sender} never sent this"
            return
        for receiver in receivers:
            yield from self.send(receiver, self.node(receiver).receive(sender, self.sent[sender, text]))

    def send(self, sender, message):
        if message:
            self.sent[sender, text_of(message)] = message
            yield text_of(message)


def text_of(message):
    words = [message.kind, ballot_text(message.ballot)]
    if message.value:
        words.append(message.value)
    if message.vote:
        words.append(f"({message.vote.value} at {ballot_text(message.vote.ballot)})")
    return " ".join(words)


def ballot_text(ballot):
    return f"{ballot // 10}.p{ballot % 10}"


def play(script):
    """Prints the script with the answers of the program. Stops at the first wrong one; returns whether all were right."""
    scene = Scene()
    for line in script.rstrip().splitlines():
        if line.startswith("# "):
            scene = Scene()
        step, is_step, expected = line.partition(" | ")
        if not is_step:
            print(line)
            continue
        answers = dict.fromkeys(scene.step(*step.split()))
        answer = ", ".join(answers) or "-"
        print(f"{step} | {answer}")
        if answer != expected:
            print(f"WRONG: the script expects {expected}")
            return False
    return True


if __name__ == "__main__":
    path = Path(sys.argv[1]) if len(sys.argv) > 1 else STORY
    sys.exit(0 if play(path.read_text()) else 1)
