package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestStatusOfALocationThatCopies(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	writeStatus(&out, client.Mesh{Location: "tok", Joining: []string{"tok"}, Locations: []client.MeshLocation{{Name: "fra", State: "up"}, {Name: "tok", State: "up", Copying: true}}}, false)
	if text := out.String(); !regexp.MustCompile(`fra +up .*\ntok +copying `).MatchString(text) || strings.Contains(text, "no other locations") {
		t.Errorf("status shows:\n%s", text)
	}
}
