// The operator's commands. Each is a line in a named pipe, and concerns a random member.

package main

import (
	"bufio"
	"errors"
	"log"
	"math/rand"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
)

const (
	pipePath = "/tmp/operator"
	attempts = 3
	burstMax = 40
)

func members(node *raft.Raft) []raft.Server {
	future := node.GetConfiguration()
	check(future.Error())
	return append([]raft.Server(nil), future.Configuration().Servers...)
}

func voters(node *raft.Raft) []raft.Server {
	var found []raft.Server
	for _, server := range members(node) {
		if server.Suffrage == raft.Voter {
			found = append(found, server)
		}
	}
	return found
}

func contains(servers []raft.Server, server raft.Server) bool {
	for _, other := range servers {
		if other.ID == server.ID {
			return true
		}
	}
	return false
}

// burst appends many entries without waiting, as a bulk load does. A deposed leader then has a long uncommitted tail.
func burst(node *raft.Raft) {
	for left := rand.Intn(burstMax); left > 0; left-- {
		node.Apply([]byte("{}"), answerTimeout)
	}
}

func operate(node *raft.Raft, command string, member raft.Server) error {
	switch {
	case command == "burst":
		burst(node)
		return nil
	case command == "snapshot":
		return node.Snapshot().Error()
	case command == "promote":
		return node.AddVoter(member.ID, member.Address, 0, time.Second).Error()
	case command == "transfer" && member.Suffrage == raft.Voter:
		return node.LeadershipTransferToServer(member.ID, member.Address).Error()
	// A single voter would need no consensus.
	case command == "demote" && len(voters(node)) > 2:
		return node.DemoteVoter(member.ID, 0, time.Second).Error()
	case command == "remove" && len(voters(node)) > 2:
		return node.RemoveServer(member.ID, 0, time.Second).Error()
	}
	return errors.New("it does not fit the members")
}

func serveOperator(node *raft.Raft) {
	// The set-up may have left its pipe.
	check(os.RemoveAll(pipePath))
	check(syscall.Mkfifo(pipePath, 0o600))
	// A reader that is also a writer never sees the end of the pipe (pipe(7)).
	pipe, err := os.OpenFile(pipePath, os.O_RDWR, 0)
	check(err)
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		command := lines.Text()
		servers := members(node)
		member := servers[rand.Intn(len(servers))]
		for attempt := 0; attempt < attempts; attempt++ {
			err := operate(node, command, member)
			if err == nil {
				log.Printf("%s succeeded: %s", command, member.ID)
				break
			}
			log.Printf("%s failed: %s: %v", command, member.ID, err)
			time.Sleep(50 * time.Millisecond)
		}
	}
}

// readmit lets the leader add each removed node again, without a vote. So every node must catch up in the end.
func readmit(node *raft.Raft, all []raft.Server) {
	for range time.Tick(time.Second) {
		for _, server := range all {
			if node.State() == raft.Leader && !contains(members(node), server) {
				node.AddNonvoter(server.ID, server.Address, 0, time.Second)
			}
		}
	}
}
