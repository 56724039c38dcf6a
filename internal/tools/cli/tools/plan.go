package tools

import (
	"encoding/json"
	"slices"

	"understudy/internal/streaming/balance"
)

// PlanJSON writes moves as a file for kafka-reassign-partitions.
func PlanJSON(moves []balance.Move) string {
	file := assignmentFile{1, []assignedPartition{}}
	for _, move := range moves {
		if move.Directories == nil {
			move.Directories = slices.Repeat([]string{balance.AnyDirectory}, len(move.To))
		}
		file.Partitions = append(file.Partitions, assignedPartition{move.Topic, move.Partition, move.To, move.Directories})
	}
	text, _ := json.Marshal(file) // it has only texts and numbers
	return string(text)
}
