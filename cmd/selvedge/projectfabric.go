package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
)

// defaultFabric chooses the database (fabric) of a command that runs in dir and was given none; "" stands for _system.
// In a project, a folder with selvedge.yaml, the commands that manage end users and static files use the fabric that the project declares.
// Commands that predate projects keep the system fabric, and print a note.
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
