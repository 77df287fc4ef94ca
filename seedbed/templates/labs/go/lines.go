// Reads one request per line, and writes one answer per line. You need not change this file.
package main

import (
	"encoding/json"
	"io"
	"log"
	"os"
)

// An error ends the process. The grader starts it again if a fault of the disk was the cause.
func main() {
	log.SetFlags(0)
	store, err := Open()
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for err == nil {
		var request struct {
			F, Key string
			Value  *string
		}
		var value *string
		if err = input.Decode(&request); err == io.EOF {
			return
		} else if err == nil && request.F == "get" {
			value, err = store.Get(request.Key)
		} else if err == nil {
			err = store.Write(request.Key, request.Value)
		}
		if err == nil {
			err = output.Encode(map[string]any{"type": "ok", "value": value})
		}
	}
	log.Fatal(err)
}

// todo ends the process at a part that is not written yet.
func todo(what string) error {
	log.Fatal("not yet implemented: ", what)
	return nil
}
