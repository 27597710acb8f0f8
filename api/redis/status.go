package redis

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/redis"
)

// Status is what a connection may know of its caller and its fabric.
type Status struct {
	Tenant, Fabric string
	Created        int64  // tells the fabric from an earlier one of its name
	Bearer         string // names the caller, and tells each ticket and limited API key from its user
	IsAdmin        bool   // of the fabric
	MaxBytes       int64  // of a command
	Unreachable    int64  // locations of the fabric
	CountsLocally  bool   // PUBSUB NUMSUB leaves out the other locations, because one has an older version
	WaitsForHomes  bool   // the connection repeats commands whose home is unreachable
	Databases      []DatabaseStatus
}

// DatabaseStatus describes a database that has keys.
type DatabaseStatus struct {
	Number, Keys, Expiring, MeanTTLMs int64
	Bytes                             int64 // an estimate
}

// StatusOf describes a caller. With databases it also counts the keys of those in which the caller may run DBSIZE.
func StatusOf(s *api.Service, c *api.Call, databases bool) (Status, error) {
	_, members := c.Fabric.Membership()
	status := Status{Tenant: c.Tenant, Fabric: c.FabricName, Created: int64(members.Created().Time), Bearer: c.Identity.Bearer(), IsAdmin: c.RequireAdmin() == nil,
		MaxBytes: s.Limits().BodyBytes, Unreachable: int64(len(c.Fabric.Promises().Outage().Unreachable)), CountsLocally: countsLocally(c),
		WaitsForHomes: c.Has(edition.StrongRedis)}
	for n := 0; databases && n < redis.Databases; n++ {
		name := redis.Database(n)
		if _, exists := c.Fabric.Collection(name); !exists || authorizeOn(c, name, false) != nil || !c.Rights.Collection(name).SeesAll() {
			continue
		}
		counts, err := c.Fabric.Keys().Counts(name)
		switch code := fabric.CodeOf(err); {
		case code == fabric.BadArgument || code == fabric.CollectionNotFound: // it is of a kind that holds no keys, or has just been dropped
		case err != nil:
			return Status{}, api.AsError(err)
		case counts.Keys > 0:
			status.Databases = append(status.Databases, DatabaseStatus{int64(n), counts.Keys, counts.Expiring, counts.MeanTTLMs, c.EstimateSize(name)})
		}
	}
	return status, nil
}
