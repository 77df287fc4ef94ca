// A job queue in Redis, and its test.
//
//	jobs work NAME   runs jobs
//	jobs submit      submits jobs, and notes each that the queue has accepted
//	jobs audit       checks that each accepted job gets done
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"time"
)

const (
	acceptedFile = "accepted.txt"
	jobTime      = 150 * time.Millisecond
	pause        = 100 * time.Millisecond
)

// redis sends one command on a new connection. A missing value is the empty string.
func redis(words ...string) (string, error) {
	connection, err := net.DialTimeout("tcp", "redis:6379", time.Second)
	if err != nil {
		return "", err
	}
	defer connection.Close()
	connection.SetDeadline(time.Now().Add(time.Second))
	fmt.Fprintf(connection, "%s\r\n", strings.Join(words, " "))
	reader := bufio.NewReader(connection)
	line, err := reader.ReadString('\n')
	switch {
	case err != nil || strings.HasPrefix(line, "$-1"):
		return "", err
	case line[0] == '-':
		return "", errors.New(strings.TrimSpace(line))
	case line[0] == '$':
		// The value follows its length.
		line, err = reader.ReadString('\n')
		return strings.TrimSpace(line), err
	default:
		return strings.TrimSpace(line[1:]), nil
	}
}

// insist repeats a command until it gets an answer.
func insist(words ...string) string {
	for {
		answer, err := redis(words...)
		if err == nil {
			return answer
		}
		log.Printf("%s: %v", words[0], err)
		time.Sleep(pause)
	}
}

// take returns the next job, or the empty string.
func take(worker string) string {
	if os.Getenv("FIXED") != "yes" {
		// From here on, only this process knows the job.
		return insist("LPOP", "jobs")
	}
	// The job stays in the worker's own list until it is done.
	if unfinished := insist("LINDEX", worker, "0"); unfinished != "" {
		return unfinished
	}
	return insist("LMOVE", "jobs", worker, "LEFT", "RIGHT")
}

func work(worker string) {
	for {
		job := take(worker)
		if job == "" {
			time.Sleep(pause)
			continue
		}
		log.Printf("starts %s", job)
		time.Sleep(jobTime)
		insist("SADD", "done", job)
		insist("LREM", worker, "1", job)
		log.Printf("has done %s", job)
	}
}

func submit() {
	accepted, err := os.Create(acceptedFile)
	if err != nil {
		log.Fatal(err)
	}
	for number := 1; ; number++ {
		job := fmt.Sprintf("job-%d", number)
		// After an error the queue may have the job or not, so the audit must not expect it.
		if _, err := redis("RPUSH", "jobs", job); err == nil {
			fmt.Fprintln(accepted, job)
		}
		time.Sleep(2 * pause)
	}
}

func audit() {
	accepted, err := os.ReadFile(acceptedFile)
	if err != nil {
		log.Fatal(err)
	}
	deadline := time.Now().Add(15 * time.Second)
	for _, job := range strings.Fields(string(accepted)) {
		for insist("SISMEMBER", "done", job) != "1" {
			if time.Now().After(deadline) {
				log.Fatalf("error: a job was lost: %s", job)
			}
			time.Sleep(5 * pause)
		}
	}
}

func main() {
	log.SetFlags(0)
	switch arguments := os.Args[1:]; {
	case len(arguments) == 2 && arguments[0] == "work":
		work(arguments[1])
	case len(arguments) == 1 && arguments[0] == "submit":
		submit()
	case len(arguments) == 1 && arguments[0] == "audit":
		audit()
	default:
		log.Fatal("usage: jobs work NAME | submit | audit")
	}
}
