package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/selvedge-db/selvedge/cmd/selvedge/templates"
)

const functionTypesFile = "selvedge.d.ts"

func (a *app) functionInitCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "init FUNCTION",
		Short:   "Write a starter file for a function",
		Long:    "Write a starter file for a function: in JavaScript, or in TypeScript if the name ends with .ts. For the latter the types of the\ndatabase are written to " + functionTypesFile + " beside it.",
		Example: "  selvedge fn init greet\n  selvedge fn init greet.ts",
		Args:    cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			file, template := strings.TrimSuffix(args[0], ".js")+".js", templates.JavaScript
			if strings.HasSuffix(args[0], ".ts") {
				file, template = args[0], templates.TypeScript
				types := filepath.Join(filepath.Dir(file), functionTypesFile)
				if err := writeNewFile(types, templates.Declarations); err != nil && !errors.Is(err, fs.ErrExist) {
					return err
				}
			}
			if err := writeNewFile(file, template); errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("%s exists already and was not overwritten", file)
			} else if err != nil {
				return err
			}
			return a.done(map[string]any{"file": file}, "%s is written; selvedge fn deploy %s --strict deploys it", file, file)
		},
	}
}

// writeNewFile creates a file, and fails if it exists.
func writeNewFile(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = io.WriteString(f, text)
	return errors.Join(err, f.Close())
}
