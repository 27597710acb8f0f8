package main

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// addAddons adds the modules of `init --add` to the files that will be written to dir.
func (p *projectCommands) addAddons(files project.Files, dir string) error {
	for _, name := range p.addons {
		if err := files.Add(dir, name); errors.Is(err, project.ErrUnknownAddon) {
			return usageError{err}
		} else if err != nil {
			return err
		}
	}
	return nil
}

// addToProject is `init --add` for a folder that has a project.
func (p *projectCommands) addToProject(dir string) error {
	files, err := project.Existing(dir)
	if err != nil {
		return err
	}
	if err := p.addAddons(files, dir); err != nil {
		return err
	}
	if err := files.Write(dir, true); err != nil { // only the manifest exists
		return err
	}
	generated, err := generateTypes(dir)
	if err != nil {
		return err
	}
	return p.app.print(map[string]any{"folder": dir, "files": append(files.Names(), generated...)}, func(w io.Writer) {
		fmt.Fprintf(w, "added %s to the project %s:\n\n  %s\n", strings.Join(p.addons, ", "), dir, strings.Join(files.Names(), "\n  "))
	})
}
