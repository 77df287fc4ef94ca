// Command shelf-bbolt answers Seedbed's lines of JSON from bbolt. docs/results/shelf.md gives the rules of such a driver.
package main

import (
	"bytes"
	"encoding/json"
	"log"
	"os"

	bolt "go.etcd.io/bbolt"
)

const errorsMax = 3
const twinBytes = 16

var pairs, twins = []byte("pairs"), []byte("twins")

type request struct {
	F     string
	Key   string
	Value any
}

func twin(value []byte) []byte {
	if len(value) > twinBytes {
		return value[:twinBytes]
	}
	return value
}

func read(transaction *bolt.Tx, asked request) any {
	if bounds, isScan := asked.Value.([]any); isScan {
		found, cursor := [][2]string{}, transaction.Bucket(pairs).Cursor()
		key, value := cursor.Seek([]byte(bounds[0].(string)))
		for ; key != nil && string(key) < bounds[1].(string); key, value = cursor.Next() {
			found = append(found, [2]string{string(key), string(value)})
		}
		return found
	}
	value := transaction.Bucket(pairs).Get([]byte(asked.Key))
	if !bytes.Equal(transaction.Bucket(twins).Get([]byte(asked.Key)), twin(value)) {
		log.Printf("half a commit: %s differs from its twin", asked.Key)
	}
	if value == nil {
		return nil
	}
	return string(value)
}

// write creates the buckets too. A nil value deletes the key.
func write(database *bolt.DB, key string, value []byte) error {
	return database.Update(func(transaction *bolt.Tx) error {
		change := func(name []byte, value []byte) error {
			bucket, err := transaction.CreateBucketIfNotExists(name)
			if err != nil {
				return err
			}
			if value == nil {
				return bucket.Delete([]byte(key))
			}
			return bucket.Put([]byte(key), value)
		}
		if err := change(pairs, value); err != nil {
			return err
		}
		return change(twins, twin(value))
	})
}

func perform(database *bolt.DB, asked request) (result any, err error) {
	switch asked.F {
	case "put":
		err = write(database, asked.Key, []byte(asked.Value.(string)))
	case "delete":
		err = write(database, asked.Key, nil)
	default:
		err = database.View(func(transaction *bolt.Tx) error {
			result = read(transaction, asked)
			return nil
		})
	}
	return result, err
}

func main() {
	database, err := bolt.Open("store", 0o600, &bolt.Options{NoFreelistSync: os.Args[1] == "true"})
	if err == nil {
		err = write(database, "~opened", []byte("yes"))
	}
	if err != nil {
		log.Fatal(err)
	}
	input, output := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for errors := 0; errors < errorsMax; {
		var asked request
		if input.Decode(&asked) != nil {
			return
		}
		value, err := perform(database, asked)
		answer := map[string]any{"type": "ok", "value": value}
		if err != nil {
			errors++
			log.Print(err)
			answer = map[string]any{"type": "info", "error": err.Error()}
		}
		if err := output.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
	log.Fatalf("the store has failed %d times, and closes with %v", errorsMax, database.Close())
}
