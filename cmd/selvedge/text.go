package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/internal/textinput"
)

// standardInput is the name of the input "-" in error messages.
const standardInput = "the standard input"

// readText returns a file of at most limit bytes as UTF-8; "-" is the standard input. It accepts only UTF-8 and UTF-16,
// because the JSON encoder would replace the non-ASCII letters of other encodings with U+FFFD.
func (a *app) readText(file string, limit int64) ([]byte, error) {
	in, name := a.in, standardInput
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer func() { _ = opened.Close() }()
		in, name = opened, file
	}
	text, err := io.ReadAll(io.LimitReader(in, limit+1))
	if err != nil {
		return nil, err
	}
	if int64(len(text)) > limit {
		return nil, usagef("%s has more than %d bytes", name, limit)
	}
	return textinput.Strict(name, text)
}

// checkArgumentEncoding refuses arguments that are not UTF-8, such as those of
// a Windows-1252 script, in commands that talk to a location. File names and
// message payloads may be any bytes.
func checkArgumentEncoding(cmd *cobra.Command, words []string) error {
	if cmd.Flags().Lookup("url") == nil || cmd.Name() == "publish" {
		return nil
	}
	for i, word := range words {
		if utf8.ValidString(word) {
			continue
		}
		flag, _, hasInlineValue := strings.Cut(word, "=")
		if !hasInlineValue && i > 0 {
			flag = words[i-1]
		}
		_, err := os.Stat(strings.TrimPrefix(word, "@"))
		if err != nil && !slices.Contains([]string{"--file", "--out", "--ca"}, flag) && !strings.Contains(cmd.Use, "DIR") {
			return advise(usageError{fmt.Errorf("argument %d is not UTF-8", i+1)}, "save the script as UTF-8, or set the terminal to UTF-8")
		}
	}
	return nil
}
