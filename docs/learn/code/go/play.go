// The network, the disks and the judge: plays a script of messages (see ../README.md) on basic.go.
//
//	go run docs/learn/code/go/basic.go docs/learn/code/go/play.go [SCRIPT]
package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

type node interface {
	Receive(from string, m Message) *Message
}

type scene struct {
	nodes map[string]node
	disks map[string]*Disk
	// Every message so far, by sender and text. It stays here, so a script can deliver it late, twice or never.
	sent map[string]Message
	// The texts of the messages that the present step caused, each once.
	answers []string
}

func newScene() *scene {
	return &scene{nodes: map[string]node{}, disks: map[string]*Disk{}, sent: map[string]Message{}}
}

func (s *scene) node(name string) node {
	if s.nodes[name] == nil {
		s.disks[name] = &Disk{}
		s.start(name)
	}
	return s.nodes[name]
}

// A node that starts again has its disk and nothing else.
func (s *scene) start(name string) {
	switch name[0] {
	case 'a':
		s.nodes[name] = &Acceptor{disk: s.disks[name]}
	case 'p':
		s.nodes[name] = &Proposer{id: int(name[1] - '0'), disk: s.disks[name]}
	default:
		s.nodes[name] = &Learner{voters: map[Ballot]map[string]bool{}}
	}
}

func (s *scene) step(words []string) string {
	s.answers = nil
	switch who, verb := words[0], words[1]; verb {
	case "proposes":
		s.send(who, s.node(who).(*Proposer).Propose(words[2]))
	case "restarts":
		if s.nodes[who] != nil {
			s.start(who)
		}
	case "->":
		for from := range strings.SplitSeq(who, ",") {
			s.deliver(from, strings.Split(words[2], ","), strings.Join(words[3:], " "))
		}
	case "-x":
		s.answer("lost")
	default:
		s.answer("no such step: " + verb)
	}
	if s.answers == nil {
		return "-"
	}
	return strings.Join(s.answers, ", ")
}

func (s *scene) deliver(from string, receivers []string, text string) {
	m, wasSent := s.sent[from+" "+text]
	if !wasSent {
		s.answer(from + " never sent this")
		return
	}
	for _, to := range receivers {
		s.send(to, s.node(to).Receive(from, m))
	}
}

func (s *scene) send(from string, m *Message) {
	if m != nil {
		s.sent[from+" "+textOf(*m)] = *m
		s.answer(textOf(*m))
	}
}

func (s *scene) answer(text string) {
	if !slices.Contains(s.answers, text) {
		s.answers = append(s.answers, text)
	}
}

func textOf(m Message) string {
	text := m.Kind + " " + ballotText(m.Ballot)
	if m.Value != "" {
		text += " " + m.Value
	}
	if m.Vote.Ballot != 0 {
		text += fmt.Sprintf(" (%s at %s)", m.Vote.Value, ballotText(m.Vote.Ballot))
	}
	return text
}

func ballotText(ballot Ballot) string {
	return fmt.Sprintf("%d.p%d", ballot/10, ballot%10)
}

// play prints the script with the answers of the program. It stops at the first wrong one, and returns whether all
// were right.
func play(script string) bool {
	s := newScene()
	for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
		if strings.HasPrefix(line, "# ") {
			s = newScene()
		}
		step, expected, isStep := strings.Cut(line, " | ")
		if !isStep {
			fmt.Println(line)
			continue
		}
		answer := s.step(strings.Fields(step))
		fmt.Println(step, "|", answer)
		if answer != strings.TrimSpace(expected) {
			fmt.Println("WRONG: the script expects", expected)
			return false
		}
	}
	return true
}

func main() {
	path := "docs/learn/code/scripts/basic.txt"
	if len(os.Args) > 1 {
		path = os.Args[1]
	}
	script, err := os.ReadFile(path)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	if !play(string(script)) {
		os.Exit(1)
	}
}
