package main

import (
	"fmt"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/node"
)

// All locations that hold a fabric are lost, and its data is restored from a backup. The steps are those of "Recovering a lost
// fabric" in docs/operate/members.md.
func TestRecoverAFabricWhoseMembersAreLost(t *testing.T) {
	t.Parallel()
	s := &backupCluster{T: t, dir: t.TempDir(), port: testport.Take(t, 6), fixture: node.NewFixture()}
	s.environment = []string{fmt.Sprintf("SELVEDGE_URL=http://127.0.0.1:%d", s.port), "SELVEDGE_API_KEY=" + testKey}
	s.serve(0, "fra", "")
	syd, tok := s.serve(1, "syd", ""), s.serve(2, "tok", "")
	atSyd, atTok := " --url "+syd.URL(), " --url "+tok.URL()
	s.await("fabric create shop --locations syd,tok"+atSyd, exitDone, "")
	s.await("fabric create solo --locations tok"+atTok, exitDone, "")
	shop, solo := " --fabric shop"+atSyd, " --fabric solo"+atTok
	for _, at := range []string{shop, solo} {
		s.await("collection create customers --unique email"+at, exitDone, "")
		s.await(`put customers/ana {"email":"ana"}`+at, exitDone, "")
	}
	s.await("get customers/ana --fabric shop"+atTok, exitDone, "ana")
	s.await("status --wait"+atSyd, exitDone, "")
	s.await("status --wait"+atTok, exitDone, "")
	s.run("backup ./of-tok"+atTok).want(t, exitDone)
	s.stop(syd, tok)
	s.await("location replace syd tok --yes", exitDone, "lost")

	s.serve(1, "new-syd", "")
	s.run("fabric drop shop --yes"+atSyd).want(t, exitDone)
	s.run("fabric create shop"+atSyd).want(t, exitDone)
	s.run("restore ./of-tok --collection customers"+shop).want(t, exitDone, "imported 1")

	s.run("restore ./of-tok --data ./new-tok").want(t, exitDone)
	s.serve(2, "new-tok", "")
	for _, at := range []string{shop, solo} {
		s.await(`put customers/twin {"email":"ana"}`+at, exitFailed, "1210")
		s.await(`put customers/bob {"email":"bob"}`+at, exitDone, "")
	}
}
