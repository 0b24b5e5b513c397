package main

import (
	"fmt"
	"strings"
)

// block is a console code block, or a program to save.
type block struct {
	line     int
	terminal string // empty for the default terminal
	steps    []step
	// file and source are a program's name and text.
	file, source string
}

// step is a command and its expected output.
type step struct {
	line    int
	command string // empty if the output belongs to a command that is already running
	want    []string
}

const (
	fence     = "```"
	interrupt = "^C"
)

// parse returns the page's console blocks. Errors start with a line number.
func parse(page string) (blocks []block, err error) {
	var current *block
	inside := false
	for i, line := range strings.Split(page, "\n") {
		number := i + 1
		info, isFence := strings.CutPrefix(line, fence)
		words := strings.Fields(info)
		switch {
		case isFence && inside:
			if current != nil {
				blocks = append(blocks, *current)
			}
			inside = false
			current = nil
		case isFence && len(words) > 0 && words[0] == "console":
			if len(words) > 2 {
				return nil, fmt.Errorf("%d: terminal name must be one word", number)
			}
			inside = true
			current = &block{line: number, terminal: strings.Join(words[1:], "")}
		case isFence && len(words) == 2 && words[0] == "python":
			inside = true
			current = &block{line: number, file: words[1]}
		case isFence:
			inside = true
		case current != nil:
			if err := current.add(line, number); err != nil {
				return nil, err
			}
		}
	}
	if inside {
		return nil, fmt.Errorf("%d: unterminated code block", strings.Count(page, "\n")+1)
	}
	return blocks, nil
}

// add appends a command, continuation or output line to the block.
func (b *block) add(line string, number int) error {
	command, isCommand := strings.CutPrefix(line, "$ ")
	more, isContinuation := strings.CutPrefix(line, "> ")
	last := len(b.steps) - 1
	switch {
	case b.file != "":
		b.source += line + "\n"
	case isCommand, line == interrupt:
		b.steps = append(b.steps, step{line: number, command: command})
	case last < 0 && b.terminal == "":
		return fmt.Errorf("%d: output without a command", number)
	case last < 0:
		b.steps = append(b.steps, step{line: number, want: []string{line}})
	case isContinuation && len(b.steps[last].want) == 0 && b.steps[last].command != "":
		b.steps[last].command += "\n" + more
	default:
		b.steps[last].want = append(b.steps[last].want, line)
	}
	return nil
}
