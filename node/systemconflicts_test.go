package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

func TestConcurrentChangesOfAccessAndProgramsAreReported(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		s := startSystemFabric(t, "fra", "lon", "nyc")
		s.expect(`fra POST /user {"user":"ann","passwd":"first-secret"}`, 201, "")
		s.expect(`fra POST /collection {"name":"orders"}`, 200, "")
		s.expect(`fra PUT /pipelines/copy {"text":"CREATE STREAM a (n INT); INSERT INTO b SELECT n FROM a;"}`, 200, "")
		s.awaitReplication()
		s.cutOff("nyc")
		for _, change := range [][3]string{{"fra", "none", "1"}, {"nyc", "rw", "2"}} {
			at, level, least := change[0], change[1], change[2]
			s.token = "" // a session would wait for the other side
			s.expect(at+` PUT /user/ann/database/_system/collection/orders {"grant":"`+level+`"}`, 200, "")
			s.expect(at+` PATCH /user/ann {"passwd":"secret-of-`+at+`"}`, 200, "")
			s.expect(at+` PUT /pipelines/copy {"text":"CREATE STREAM a (n INT); INSERT INTO b SELECT n FROM a[n > `+least+`];"}`, 200, "")
			s.planet.Pass(time.Second)
		}
		s.planet.Network.HealAll()
		var texts []string
		testplanet.Await(t, "both conflicts are reported", func() bool {
			texts = nil
			for _, e := range s.planet.Node("lon").Notable(nil, 1000) {
				if e.Level == api.EventWarn && strings.Contains(e.Text, "at once") {
					texts = append(texts, e.Text)
				}
			}
			has := func(part string) bool {
				return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, part) })
			}
			return has(`is "none" and "rw"`) && has(`the pipeline "copy"`)
		})
		if all := strings.Join(texts, "\n"); strings.Contains(all, "argon") || strings.Contains(all, "SELECT") {
			t.Errorf("the events show a password's hash or a program: %s", all)
		}
	})
}
