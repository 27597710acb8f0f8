package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// defaultFabric chooses the fabric for a command, such as "selvedge query", that runs in dir without --fabric. "" stands for _system, the
// built-in fabric.
//
// If dir is an application's project folder, its selvedge.yaml may declare another fabric. The commands for the application's end users
// and its static website ("site") use that one. Commands that predate projects keep _system; some print a hint.
func defaultFabric(commandPath, dir string, notes io.Writer) string {
	words := strings.Fields(commandPath)
	if len(words) < 2 || project.CheckFolder(dir) != nil {
		return ""
	}
	switch words[1] {
	case "revoke", "issuer", "site", "subject-limits":
		declared := project.DeclaredFabric(dir)
		fmt.Fprintf(notes, "note: using the fabric %s; --fabric chooses another\n", cmp.Or(declared, client.SystemFabric))
		return declared
	case "fn", "ticket", "role", "collection", "stream", "pipeline", "query", "import":
		if declared := project.DeclaredFabric(dir); declared != "" && declared != client.SystemFabric {
			fmt.Fprintf(notes, "note: using the fabric %s; for the project in this folder, add --fabric %s\n", client.SystemFabric, declared)
		}
	}
	return ""
}
