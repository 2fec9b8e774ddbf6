// Reads a history of the key-value example as JSON, and prints Porcupine's verdict: Ok, Illegal or Unknown.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

// A call without an end may take effect at any later time. The empty text stands for an absent key.
type call struct {
	Input  struct{ Op, Key, From, To string }
	Start  float64
	End    *float64
	Result string
}

var model = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, operation := range history {
			key := operation.Input.(call).Input.Key
			byKey[key] = append(byKey[key], operation)
		}
		return slices.Collect(maps.Values(byKey))
	},
	Init: func() any { return "" },
	Step: func(state, input, _ any) (bool, any) {
		made := input.(call)
		next, result := state.(string), state.(string)
		if made.Input.Op == "swap" && next != made.Input.From {
			result = "failed"
		} else if made.Input.Op != "get" {
			next, result = made.Input.To, "ok"
		}
		return made.End == nil || made.Result == result, next
	},
}

func main() {
	var calls []call
	if err := json.NewDecoder(os.Stdin).Decode(&calls); err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for _, made := range calls {
		end := int64(math.MaxInt64)
		if made.End != nil {
			end = int64(*made.End * 1000)
		}
		history = append(history, porcupine.Operation{Input: made, Call: int64(made.Start * 1000), Return: end})
	}
	fmt.Println(porcupine.CheckOperationsTimeout(model, history, time.Minute))
}
