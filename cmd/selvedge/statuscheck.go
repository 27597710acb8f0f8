package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/selvedge-db/selvedge/client"
)

// maxHealthyLagMs is the threshold of the Prometheus alert SelvedgeLag in docs/reference/alert-rules.md.
const maxHealthyLagMs = 60_000

// showStatus prints the status once. With check, it then fails if anything is unhealthy.
func showStatus(ctx context.Context, c *client.Client, output func(any, func(io.Writer)) error, allLinks, check bool) error {
	mesh, err := c.Mesh(ctx)
	if err != nil {
		return fmt.Errorf("status: %w", err)
	}
	self, err := c.Self(ctx)
	if err != nil && check {
		return fmt.Errorf("status --check: %w", err)
	}
	err = output(mesh, func(w io.Writer) {
		writeStatus(w, mesh, allLinks)
		writeTroubles(w, &self) // the location's own health problems
	})
	if err != nil || !check {
		return err
	}
	if problems := healthProblems(mesh, &self); len(problems) > 0 {
		return fmt.Errorf("status --check: %s", strings.Join(plain(problems), "; "))
	}
	return nil
}

// healthProblems lists the reasons for `status --check` to fail. self describes the location that answered, and mesh is its
// view of all locations and links.
func healthProblems(mesh client.Mesh, self *client.Self) (problems []string) {
	for _, reason := range self.Reasons {
		problems = append(problems, mesh.Location+": "+reason)
	}
	if !self.Ready && len(problems) == 0 {
		problems = append(problems, mesh.Location+" is not ready")
	}
	problems = append(problems, machinesDown(self)...)
	reported := map[string]bool{}
	for _, l := range mesh.Locations {
		if state := stateText(mesh, l); state != "up" {
			problems, reported[l.Name] = append(problems, l.Name+" is "+state), true
		}
	}
	for _, l := range mesh.Links {
		switch {
		case reported[l.From] || reported[l.To]:
		case l.State != "up":
			problems = append(problems, fmt.Sprintf("the link from %s to %s is %s", l.From, l.To, l.State))
		case l.Lag.Ms > maxHealthyLagMs:
			problems = append(problems, fmt.Sprintf("%s is %s behind %s", l.To, milliseconds(l.Lag.Ms), l.From))
		}
	}
	return problems
}
