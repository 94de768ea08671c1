// Basic Paxos: one value is chosen, and no other one ever is. A node receives a message and returns its answer, if it
// has one. The network may lose, delay and duplicate messages, and any node may restart.
package main

const acceptors = 3
const majority = acceptors/2 + 1

// A Ballot is ten times the round, plus the proposer (1 to 9). So ballots are ordered, and no two proposers share one.
type Ballot = int

// A Vote at ballot 0 stands for no vote.
type Vote struct {
	Ballot Ballot
	Value  string
}

type Message struct {
	Kind   string
	Ballot Ballot
	Value  string
	Vote   Vote
}

// A Disk is all that survives a restart. It is written before the answer leaves.
type Disk struct {
	Promised Ballot
	Vote     Vote
	Round    int
}

type Acceptor struct{ disk *Disk }

func (a *Acceptor) Receive(from string, m Message) *Message {
	switch {
	case m.Kind == "prepare" && m.Ballot > a.disk.Promised:
		a.disk.Promised = m.Ballot
		return &Message{Kind: "promised", Ballot: m.Ballot, Vote: a.disk.Vote}
	case m.Kind == "accept" && m.Ballot >= a.disk.Promised:
		a.disk.Promised = m.Ballot // A vote is a promise, too: the Prepare may never have arrived.
		a.disk.Vote = Vote{m.Ballot, m.Value}
		return &Message{Kind: "accepted", Ballot: m.Ballot, Value: m.Value}
	case m.Kind == "prepare" || m.Kind == "accept":
		return &Message{Kind: "rejected", Ballot: a.disk.Promised}
	}
	return nil
}

type Proposer struct {
	id       int
	disk     *Disk
	ballot   Ballot
	value    string
	promises map[string]bool
	highest  Vote
}

// Propose begins phase 1. Call it again if nothing is chosen in time.
func (p *Proposer) Propose(value string) *Message {
	p.disk.Round++
	p.ballot, p.value = p.disk.Round*10+p.id, value
	p.promises, p.highest = map[string]bool{}, Vote{}
	return &Message{Kind: "prepare", Ballot: p.ballot}
}

func (p *Proposer) Receive(from string, m Message) *Message {
	if m.Kind == "rejected" {
		p.disk.Round = max(p.disk.Round, m.Ballot/10)
	}
	if m.Kind != "promised" || m.Ballot != p.ballot {
		return nil
	}
	p.promises[from] = true
	// The vote with the highest ballot may have completed a majority, so its value replaces our own.
	if m.Vote.Ballot > p.highest.Ballot {
		p.highest, p.value = m.Vote, m.Vote.Value
	}
	if len(p.promises) < majority {
		return nil
	}
	p.ballot = 0 // Phase 2. One value per ballot: a late promise changes nothing.
	return &Message{Kind: "accept", Ballot: m.Ballot, Value: p.value}
}

type Learner struct{ voters map[Ballot]map[string]bool }

// Receive is phase 3. A value is chosen when a majority of different acceptors has voted for it at one ballot.
func (l *Learner) Receive(from string, m Message) *Message {
	if m.Kind != "accepted" {
		return nil
	}
	if l.voters[m.Ballot] == nil {
		l.voters[m.Ballot] = map[string]bool{}
	}
	l.voters[m.Ballot][from] = true
	if len(l.voters[m.Ballot]) < majority {
		return nil
	}
	return &Message{Kind: "chosen", Ballot: m.Ballot, Value: m.Value}
}
