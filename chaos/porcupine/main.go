// Command crosscheck compares the project's linearizability checker with Porcupine.
//
// It checks each exported history, and copies of it with an injected stale read, with both checkers.
// It fails if they disagree or if either is undecided.
package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"math/rand"
	"os"
	"os/exec"
	"strings"
)

// The verdicts, as the Rust checker prints them.
const (
	linearizable    = "linearizable"
	notLinearizable = "not-linearizable"
	undecided       = "undecided"
)

func main() {
	checker := flag.String("checker", "", "path of the check_history program (required)")
	variants := flag.Int("variants", 5, "copies of each history with an injected stale read")
	atLeast := flag.Int("at-least", 1, "fail if the file has fewer histories with operations")
	flag.Parse()
	if *checker == "" || flag.NArg() != 1 {
		fmt.Fprintln(os.Stderr, "usage: crosscheck -checker PROGRAM [-variants N] [-at-least N] FILE")
		os.Exit(64)
	}
	if err := run(*checker, flag.Arg(0), *variants, *atLeast); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(checker, path string, variants, atLeast int) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	all, err := readHistories(bytes.NewReader(content))
	if err != nil {
		return fmt.Errorf("failed to read %s: %w", path, err)
	}
	var injected []history
	nonEmpty := 0
	random := rand.New(rand.NewSource(1))
	for _, h := range all {
		nonEmpty += min(1, len(h.operations))
		for range variants {
			if variant, ok := withStaleRead(h, random); ok {
				injected = append(injected, variant)
			}
		}
	}
	if nonEmpty < atLeast {
		return fmt.Errorf("%s has %d histories with operations, not %d", path, nonEmpty, atLeast)
	}
	_, exportedErr := compare("exported", checker, all)
	counts, injectedErr := compare("with a stale read", checker, injected)
	if injectedErr == nil && variants > 0 && counts[notLinearizable] == 0 {
		injectedErr = errors.New("no stale read was detected; use histories with reads and writes")
	}
	return errors.Join(exportedErr, injectedErr)
}

// compare runs both checkers, prints a summary, and returns how often they agreed on each verdict.
func compare(title, checker string, histories []history) (map[string]int, error) {
	verdicts, err := checkWithRust(checker, histories)
	if err != nil {
		return nil, err
	}
	counts, disagreements := map[string]int{}, 0
	for index, h := range histories {
		ours, theirs := verdicts[index], checkWithPorcupine(h)
		switch {
		case ours == undecided || theirs == undecided:
			counts[undecided]++
		case ours != theirs:
			disagreements++
		default:
			counts[ours]++
			continue
		}
		fmt.Printf("%s: our checker: %s; Porcupine: %s\n", h, ours, theirs)
	}
	fmt.Printf("%s: %d histories, %d linearizable, %d not linearizable, %d undecided, %d disagreements\n",
		title, len(histories), counts[linearizable], counts[notLinearizable], counts[undecided], disagreements)
	if failed := disagreements + counts[undecided]; failed > 0 {
		return counts, fmt.Errorf("%s: the checkers reached no common verdict on %d histories", title, failed)
	}
	return counts, nil
}

// checkWithRust returns the verdict of the project's checker on each history.
func checkWithRust(checker string, histories []history) ([]string, error) {
	var input bytes.Buffer
	if err := writeHistories(&input, histories); err != nil {
		return nil, err
	}
	command := exec.Command(checker)
	command.Stdin, command.Stderr = &input, os.Stderr
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("failed to run %s: %w", checker, err)
	}
	verdicts := strings.Fields(string(output))
	if len(verdicts) != len(histories) {
		return nil, fmt.Errorf("%s gave %d verdicts for %d histories", checker, len(verdicts), len(histories))
	}
	return verdicts, nil
}
