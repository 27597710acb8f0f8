package access

import (
	"testing"

	"github.com/selvedge-db/selvedge/fabric"
)

func TestMonitoringKeyFailsClosedInOlderVersions(t *testing.T) {
	t.Parallel()
	ctx, a := t.Context(), openWithUsers(t)
	key, err := Assignment{Roles: monitorRoles()}.CreateKey(ctx, a, "t", RootUser, "watch")
	if err != nil {
		t.Fatal(err)
	}
	doc, found, err := a.read(keysCollection, "t:watch")
	if err != nil || !found {
		t.Fatal(found, err)
	}
	if keyOf(doc.Without(monitorHashMember)).Active {
		t.Error("a version that ignores the new member accepts the key")
	}
	// An older location lets root remove the roles of any key.
	w := fabric.NewWrite(fabric.Replace, keysCollection, "t:watch", doc.Without(rolesMember))
	if _, err := a.system.Commit(ctx, fabric.Transaction{Writes: []fabric.Write{w}}); err != nil {
		t.Fatal(err)
	}
	id, err := a.Authenticate(ctx, "apikey "+key, false)
	if err != nil || !id.Monitor || id.Root() || a.rightOnCollection(t, id, monitorFabric, "orders") != 0 {
		t.Errorf("without its stored roles the key is %+v, %v", id, err)
	}
}
