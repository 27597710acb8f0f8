package main

import (
	"encoding/json"
	"strings"
	"testing"
)

const someUsers = "city,country,users\nBerlin,Germany,12000\nLyon,France,8000\nChicago,USA,15000\nSydney,Australia,4000\nAtlantis-on-Sea,,500\n"

func TestPlacement(t *testing.T) {
	t.Parallel()
	users := write(t, "users.csv", someUsers)
	// The command works offline: no location listens at this address.
	nowhere := []string{"SELVEDGE_URL=http://127.0.0.1:1"}
	runWith(t, "", nowhere, "plan", "--users", users, "--budget", "2").want(t, exitDone, "89.7 % of 39000 users are within 20 ms of 2 locations",
		"Chicago", "Sydney  AU        4000", "One more location, in Sydney, would bring 10.2 % (4000 users) more", `"Atlantis-on-Sea"`)
	runWith(t, someUsers, nowhere, "plan", "--users", "-", "--within", "400ms").want(t, exitDone, "100 % of 39000 users are within 400 ms of 1 location", "all users at known places are already within the limit")
	r := runWith(t, "", nowhere, "plan", "--users", users, "--keep", "Paris,sydney", "--budget", "3", "--output", "json")
	r.want(t, exitDone)
	var plan placementResult
	if err := json.Unmarshal([]byte(r.out), &plan); err != nil || len(plan.Locations) != 3 || plan.Share != 1 || plan.UnknownUsers != 500 ||
		plan.Locations[0].City != "Paris" || !plan.Locations[1].Kept || plan.Locations[2].City != "Chicago" || plan.Locations[2].Kept {
		t.Errorf("%v: %s", err, r.out)
	}
	sites := write(t, "sites.csv", "id;ort;breite;länge\neu-1;Frankfurt;50,11;8,68\nus-1;Ashburn;39,04;-77,49\n")
	runWith(t, "", nowhere, "plan", "--users", users, "--cities", sites).want(t, exitDone, "within 20 ms of 2 locations", "Frankfurt eu-1", "Ashburn us-1")
	runWith(t, "", nowhere, "plan", "--users", users, "--cities", sites, "--avoid", "USA").want(t, exitDone, "of 1 location", "no candidate city is close enough")
}

func TestPlacementErrors(t *testing.T) {
	t.Parallel()
	users := write(t, "users.csv", someUsers)
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"plan --within 20ms", exitUsage, "--users is missing"},
		{"plan --users " + users + " --budget 0", exitUsage, "want 1 to 300"},
		{"plan --users " + users + " --within 1ms", exitUsage, "at least 2ms"},
		{"plan --users " + users + " --keep Nowheretown", exitUsage, "--keep Nowheretown"},
		{"plan --users " + users + " --avoid Nowhereland", exitUsage, "--avoid Nowhereland"},
		{"plan --users " + users + " --keep Paris,Lyon --budget 1", exitUsage, "2 locations to keep"},
		{"plan --users - --cities -", exitUsage, "cannot be both"},
		{"plan --users nothing-here.csv", exitFailed, "open nothing-here.csv"},
		{"plan --users " + users + " --cities " + users, exitFailed, `"Atlantis-on-Sea" (line 6)`},
		{"plan --users " + write(t, "bad.csv", "city,users\nOslo,1\nRome,x\n"), exitFailed, "bad.csv: line 3"},
	} {
		runWith(t, "", nil, strings.Fields(c.args)...).want(t, c.code, c.want)
	}
	runWith(t, "", nil, "plan").want(t, exitDone, "--users", "stored-bytes=10GiB")
}
