package redis

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/redis.md instead of comparing them")

func TestManualListsTheCommands(t *testing.T) {
	t.Parallel()
	const page, marker = "../docs/reference/redis.md", "<!-- The rest is generated: go test ./redis -run Manual -update -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	prose, _, _ := strings.Cut(string(text), marker)
	want := prose + marker + manualTables()
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(text) != want {
		t.Errorf("%s differs from the table of commands: run go test ./redis -run Manual -update", page)
	}
}

func manualTables() string {
	titles := map[string]string{
		"string": "Strings", "bitmap": "Bitmaps", "hash": "Hashes", "list": "Lists", "set": "Sets", "sorted-set": "Sorted sets", "stream": "Streams", "generic": "Keys",
		"server": "Database and server", "scripting": "Scripts", "pubsub": "Publish and subscribe", "transactions": "Transactions", "connection": "Connection",
	}
	var out strings.Builder
	group := ""
	for _, c := range Commands() {
		if c.Group != group {
			group = c.Group
			fmt.Fprintf(&out, "\n### %s\n\n| command | notes |\n|---|---|\n", titles[group])
		}
		var notes []string
		if c.Write {
			notes = append(notes, "writes")
		}
		if c.Blocking {
			notes = append(notes, "waits")
		}
		usage := strings.TrimSpace(strings.ToUpper(c.Name) + " " + strings.ReplaceAll(c.Syntax, "|", `\|`))
		fmt.Fprintf(&out, "| `%s` | %s |\n", usage, strings.Join(notes, ", "))
	}
	out.WriteString("\n## Refused commands\n\nThe error begins with `ERR unknown command`, and gives this advice.\n\n| commands | instead |\n|---|---|\n")
	for _, r := range Refusals() {
		fmt.Fprintf(&out, "| `%s` | %s |\n", strings.ToUpper(strings.Join(r.Names, "`, `")), r.Instead)
	}
	return out.String()
}

func TestNoCommandIsListedTwice(t *testing.T) {
	t.Parallel()
	for _, c := range Commands() {
		if lookup(strings.ToUpper(c.Name)) != c || (c.Handler == Data) != (c.run != nil) {
			t.Errorf("%s is listed twice, or its handler and function disagree", c.Name)
		}
	}
	for _, r := range Refusals() {
		for _, name := range r.Names {
			if lookup(name) != nil {
				t.Errorf("%s is both a command and refused", name)
			}
		}
	}
}
