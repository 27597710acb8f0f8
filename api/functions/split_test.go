package functions

import (
	"encoding/json"
	"testing"

	"github.com/selvedge-db/selvedge/api/migration"
)

func TestReadsDeclaredSplitsOfVersion1(t *testing.T) {
	t.Parallel()
	var got struct {
		Routing Routing
		Restart restart
		Task    migration.Task
	}
	err := json.Unmarshal([]byte(`{"Routing":{"Confined":true,"MayRunOnce":true},"Restart":{"Skip":true,"Plain":true},
		"Task":{"migration":{"Name":"m","RunIn":"regions"}}}`), &got)
	if err != nil || !got.Routing.MayRunOnce || !got.Restart.Plain || got.Task.Migration.RunIn != migration.InRegions {
		t.Errorf("got %+v, %v", got, err)
	}
}
