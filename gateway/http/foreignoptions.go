package http

import (
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/value"
)

// This file refuses the options of other databases that ask for a guarantee which the request would not get.

// refuseClusterGuarantees checks the body that creates or changes a fabric, collection or graph. Drivers put these members at the top
// or under "options".
func (f *fields) refuseClusterGuarantees() {
	options, _ := f.of.Get("options")
	for _, in := range []value.Value{f.of, options} {
		for _, name := range []string{"writeConcern", "minReplicationFactor"} {
			if v, _ := in.Get(name); v.Kind() == value.KindNumber && v.Float64() > 1 {
				f.fail("%s is %s, but one location acknowledges a write: leave it out, and send writes with the header %s", name, v, durabilityHeader)
			}
		}
		if v, _ := in.Get("isDisjoint"); v.Kind() == value.KindBool && v.Bool() {
			f.fail("isDisjoint is not enforced: leave it out, and declare a check on the edge collection")
		}
	}
}

// refuseVersionAttribute fails for a write that could overwrite a document with a higher version.
func refuseVersionAttribute(attribute string, op api.Op, o *api.WriteOptions) error {
	overwrites := op == api.OpUpdate || op == api.OpReplace || op == api.OpInsert && (o.Overwrite == api.OverwriteReplace || o.Overwrite == api.OverwriteUpdate)
	if attribute == "" || !overwrites {
		return nil
	}
	return api.Fail(api.NotAvailable, "versionAttribute: versions are not compared; send If-Match, or declare the field %s increasing", quote(attribute))
}

// checkStrongConsistency refuses the parameter strongConsistency=true on a read of a strong collection whose default level is weaker.
// Otherwise its reads by key are strong anyway.
func (q *request) checkStrongConsistency() error {
	if !q.operation.Data || !q.operation.ReadOnly() || q.api.Target.Collection == "" || q.envelope.Consistency != "" {
		return nil
	}
	if strong, err := q.query.flag("strongConsistency", false); !strong {
		return err
	}
	c, err := q.server.service.Collection(q.ctx, &q.call, q.api.Target.Collection)
	if err == nil && c.Promised.IsStrong && c.Consistency != "strong" {
		return api.Fail(api.BadParameter, "strongConsistency does not override the level %s of the collection: send consistency=strong", c.Consistency)
	}
	return err
}

// refuseReadRevisions refuses a bulk read whose items have preconditions.
func (q *request) refuseReadRevisions(items value.Value) error {
	if ignore, err := q.query.flag("ignoreRevs", true); ignore {
		return err
	}
	for _, item := range items.Items() {
		if _, ok := item.Get("_rev"); ok {
			return api.Fail(api.NotAvailable, "ignoreRevs=false: a bulk read checks no revisions; compare the _rev of the documents in the reply")
		}
	}
	return nil
}
