package main

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/client"
)

func TestStatusShowsJoiningLocationAsCopying(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	writeStatus(&out, client.Mesh{Location: "tok", Joining: []string{"tok"}, Locations: []client.MeshLocation{{Name: "fra", State: "up"}, {Name: "tok", State: "up", Copying: true}}}, false)
	if text := out.String(); !regexp.MustCompile(`fra +up .*\ntok +copying `).MatchString(text) || strings.Contains(text, "no other locations") {
		t.Errorf("status shows:\n%s", text)
	}
}

func TestStatusOfManyLocationsEndsWithASummary(t *testing.T) {
	t.Parallel()
	mesh := client.Mesh{Location: "l0"}
	for i := range 40 {
		mesh.Locations = append(mesh.Locations, client.MeshLocation{Name: "l" + strconv.Itoa(i), State: "up"})
	}
	mesh.Locations[7].State, mesh.Locations[9].Copying = "down", true
	var out strings.Builder
	writeStatus(&out, mesh, false)
	if want := "\n38 of 40 locations are up; copying: l9; down: l7\n"; !strings.HasSuffix(out.String(), want) {
		t.Errorf("status shows:\n%s", out.String())
	}
}
