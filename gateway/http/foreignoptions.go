package http

import (
	"cmp"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// This file handles the options of other databases that ask for a guarantee which the request does not get.

// reviewClusterOptions checks the body that creates or changes a fabric, collection or graph. Drivers put these members at the top
// or under "options". The first edition only warns, because a refusal would stop released programs when they start.
func reviewClusterOptions(e edition.Edition, body value.Value) (warnings []string, err error) {
	report := func(d edition.Default, warning string) {
		warnings, err = append(warnings, warning), cmp.Or(err, api.RefuseIn(e, d, warning))
	}
	options, _ := body.Get("options")
	for _, in := range []value.Value{body, options} {
		for _, name := range []string{"writeConcern", "minReplicationFactor"} {
			if v, _ := in.Get(name); v.Kind() == value.KindNumber && v.Float64() > 1 {
				report(edition.WriteConcern, name+" has no effect: one location acknowledges a write, unless it has the header "+durabilityHeader)
			}
		}
		if v, _ := in.Get("isDisjoint"); v.Kind() == value.KindBool && v.Bool() {
			report(edition.DisjointGraphs, "isDisjoint is not enforced: declare a check on the edge collection")
		}
	}
	return warnings, err
}

// undeclaredWriteWarning sets warnings once a script writes to a collection that its request does not list.
func undeclaredWriteWarning(r *api.TransactionRequest, warnings *[]string) func(collection string) {
	return func(collection string) {
		if *warnings == nil && !slices.Contains(r.Write, collection) && !slices.Contains(r.Exclusive, collection) {
			*warnings = []string{"the script writes to " + quote(collection) + `, which collections does not declare for writing: "allowImplicit": false refuses that`}
		}
	}
}

// refuseVersionAttribute fails for a write that could overwrite a document with a higher version.
func refuseVersionAttribute(attribute string, op api.Op, o *api.WriteOptions) error {
	overwrites := op == api.OpUpdate || op == api.OpReplace || op == api.OpInsert && o.Overwrite != api.OverwriteConflict && o.Overwrite != api.OverwriteIgnore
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
