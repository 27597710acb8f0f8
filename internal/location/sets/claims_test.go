package sets

import (
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/cluster/listing"
	"github.com/selvedge-db/selvedge/internal/location/registry"
	"github.com/selvedge-db/selvedge/store/kv/memory"
	"github.com/selvedge-db/selvedge/value"
)

func TestClaimsAreOrdered(t *testing.T) {
	t.Parallel()
	var ascending []registry.ScopeClaim
	var reg registry.Registration
	var id registry.Identity
	err := errors.Join(json.Unmarshal([]byte(`{"role":2}`), &reg), json.Unmarshal([]byte(`{"restoredSet":true}`), &id),
		json.Unmarshal([]byte(`[{"Epoch":9,"Role":0}, {"Epoch":1,"Role":3}, {"Set":"c","Epoch":2,"Role":1}, {"Set":"b","Epoch":2,"Role":1},
			{"Epoch":2,"Role":2}, {"Epoch":2,"Role":3}, {"Epoch":0,"Role":4}, {"Epoch":1,"Role":4}]`), &ascending))
	if err != nil || reg.Role != registry.RoleHandedOver || !id.RestoredSet {
		t.Fatal(reg, id, err)
	}
	for i, lower := range ascending {
		for _, higher := range ascending[i+1:] {
			if registry.CompareClaims(lower, higher) >= 0 || registry.CompareClaims(higher, lower) <= 0 {
				t.Errorf("%v does not lose to %v", lower, higher)
			}
		}
	}
}

func TestExpiredBackupLeaseIsNotRenewed(t *testing.T) {
	t.Parallel()
	var holds handoverHolds
	holds.extend(1, time.Second, true)
	if !holds.isHeld(0) || holds.isHeld(time.Minute) || holds.extend(1, time.Hour, false) {
		t.Error("the lease must hold handovers until its end, and then fail its backup")
	}
}

func TestStoredRecordsOfLostAndRestoredSets(t *testing.T) {
	t.Parallel()
	r := registry.New(memory.New(memory.Options{}))
	defer r.DB.Close()
	writeErr := errors.Join(r.Put([]byte("nq"), json.RawMessage(`{"k":{"document":{"sets":{"fra":"! 3 1"}},"tenantCreatedAt":7}}`)),
		r.Put([]byte("nl"), json.RawMessage(`{"location":"fra.b","setID":"00ff","sets":"a b","replaced":true,"hadInitialSets":true}`)))
	saved, savedErr := savedListings(r)
	id, _, idErr := r.Identity()
	doc, err := value.Parse(saved["k"].Document, value.Limits{Bytes: 100})
	if err = errors.Join(err, writeErr, savedErr, idErr); err != nil || saved["k"].TenantCreatedAt != 7 || !isLost(listing.Of("k", doc), "fra") {
		t.Error(saved, err)
	}
	if !id.Replaced || id.Sets != "a b" || !id.HadInitialSets || replacedSetKey("fra", id.SetID) != "fra:replaced:00ff" {
		t.Error(id)
	}
}
