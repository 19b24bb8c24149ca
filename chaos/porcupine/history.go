package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// header is the line that starts a history. README.md specifies the format.
type header struct {
	Format   int    `json:"format"`
	Scenario string `json:"scenario"`
	Seed     uint64 `json:"seed"`
	History  int    `json:"history"`
}

// operation is one request with its result. A nil Found or Expected means "no such key".
type operation struct {
	Key      string  `json:"key"`
	Call     int64   `json:"call_ns"`
	Return   int64   `json:"return_ns"`
	Op       string  `json:"op"`
	Value    *string `json:"value,omitempty"`
	Expected *string `json:"expected,omitempty"`
	Lease    int64   `json:"lease,omitempty"`
	Outcome  string  `json:"outcome"`
	Revision int64   `json:"revision"`
	Found    *string `json:"found,omitempty"`
}

type history struct {
	header     header
	operations []operation
	// injected describes the stale read in this history. It is empty for a history as exported.
	injected string
}

func (h history) String() string {
	name := fmt.Sprintf("%s, seed %d, history %d", h.header.Scenario, h.header.Seed, h.header.History)
	if h.injected == "" {
		return name
	}
	return name + ", with " + h.injected
}

func readHistories(from io.Reader) ([]history, error) {
	var histories []history
	decoder := json.NewDecoder(from)
	decoder.DisallowUnknownFields()
	for number := 1; ; number++ {
		var line struct {
			header
			operation
		}
		err := decoder.Decode(&line)
		switch {
		case errors.Is(err, io.EOF):
			return histories, nil
		case err != nil:
			return nil, fmt.Errorf("line %d: %w", number, err)
		case line.Format == 1:
			histories = append(histories, history{header: line.header})
		case line.Format != 0 || len(histories) == 0:
			return nil, fmt.Errorf("line %d: expected a header in format 1", number)
		default:
			last := &histories[len(histories)-1]
			last.operations = append(last.operations, line.operation)
		}
	}
}

func writeHistories(to io.Writer, histories []history) error {
	encoder := json.NewEncoder(to)
	for _, h := range histories {
		if err := encoder.Encode(h.header); err != nil {
			return err
		}
		for _, op := range h.operations {
			if err := encoder.Encode(op); err != nil {
				return err
			}
		}
	}
	return nil
}
