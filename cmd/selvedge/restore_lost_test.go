package main

import (
	"path/filepath"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/internal/testplanet"
)

// All locations that hold a fabric are lost, and its data is restored from a backup. The steps are those of "Recovering a lost
// fabric" in docs/operate/members.md.
func TestRecoverAFabricWhoseMembersAreLost(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		p := testplanet.New(t, "fra", "syd", "tok")
		s := &manualShell{T: t, dir: p.Folder, environment: []string{"SELVEDGE_URL=" + p.URL("fra"), "SELVEDGE_API_KEY=" + testplanet.Key}}
		restartIn := func(location, folder string) {
			p.Find(location)[0].Config.Data = filepath.Join(s.dir, folder)
			p.Start(location)
		}
		atSyd, atTok := " --url "+p.URL("syd"), " --url "+p.URL("tok")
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
		p.Stop("syd")
		p.Stop("tok")
		s.await("location replace syd tok --yes", exitDone, "lost")

		restartIn("syd", "new-syd")
		s.run("fabric drop shop --yes"+atSyd).want(t, exitDone)
		s.run("fabric create shop"+atSyd).want(t, exitDone)
		s.run("restore ./of-tok --collection customers"+shop).want(t, exitDone, "imported 1")

		s.run("restore ./of-tok --data ./new-tok").want(t, exitDone)
		restartIn("tok", "new-tok")
		for _, at := range []string{shop, solo} {
			s.await(`put customers/twin {"email":"ana"}`+at, exitFailed, "1210")
			s.await(`put customers/bob {"email":"bob"}`+at, exitDone, "")
		}
	})
}
