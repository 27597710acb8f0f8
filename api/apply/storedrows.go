package apply

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/internal/deadline"
	"github.com/selvedge-db/selvedge/internal/edition"
	"github.com/selvedge-db/selvedge/value"
)

// A new schema is not enforced on stored rows until they are updated. This file warns of the rows that break it, and marks
// a rollback as destructive for them. It reads them with ordinary queries, so the caller's roles, the policies of regions and the
// tenant's limits all apply. The warnings must not be stored, because a row that they quote may be regional, or erased later.

const (
	scanQueryTime = 2 * time.Second // for one query
	scanTotalTime = 6 * time.Second // after this, a request begins no further collection
	sampleRows    = 2000            // are checked if a collection is too large for scanQueryTime
)

// The clauses that follow the loop over a collection. The counts are sums, which a region with the policy "aggregates" lets out.
const (
	validateClause = ` LET result = SCHEMA_VALIDATE(UNSET(d, @ignored), @schema)`
	countClause    = validateClause + ` COLLECT AGGREGATE checked = SUM(1), invalid = SUM(result.valid ? 0 : 1) RETURN {checked, invalid}`
	examplesClause = validateClause + ` FILTER !result.valid LIMIT 3 RETURN {key: d._key, reason: result.errorMessage}`
)

// schemaScans is the state of one request's scans.
type schemaScans struct {
	done                map[string]bool // by collection
	spent               time.Duration
	fullTime, otherTime time.Duration // unless zero, they replace scanQueryTime for a count of all rows and for other queries
}

// scanRow is a row of countClause or of examplesClause.
type scanRow struct {
	Checked, Invalid int64
	Key, Reason      string
}

// warnAboutStoredRows makes a step that changes the schema of a collection warn of the stored rows that break it. A request scans each
// collection once: in its checks, or after the switch if it continues an apply.
func (p *plan) warnAboutStoredRows(ctx context.Context, s *step) {
	name, t := s.Name, p.target
	if s.phase != phaseSchemas || t.scans.done[name] {
		return
	}
	before, after := membersOf(longSchema(p.have.Collections[name].Schema)), membersOf(longSchema(p.want.Collections[name].Schema))
	unchanged := value.Equal(before["rule"], after["rule"]) && value.Equal(before["level"], after["level"])
	if unchanged || after["rule"].IsNull() || after["level"].Str() == "none" || !t.mayHoldData(name) {
		return
	}
	setEntry(&t.scans.done, name, true)
	if obstacle := p.scanStoredRows(ctx, name, s); obstacle != "" {
		s.warnf("the stored rows were not checked against the new schema: %s", obstacle)
	}
}

// scanStoredRows adds its findings to a step, or returns why it has none.
func (p *plan) scanStoredRows(ctx context.Context, name string, s *step) (obstacle string) {
	scans, rights := &p.target.scans, p.target.call.Rights.Collection(name)
	switch {
	case rights.HidesFields(): // they would count as missing
		return "a role of the caller hides fields"
	case scans.spent >= scanTotalTime:
		return "other collections have used up the time; SCHEMA_VALIDATE checks them in a query"
	}
	limit, otherTime := "", cmp.Or(scans.otherTime, scanQueryTime)
	counts, omitted, err := p.queryStoredRows(ctx, name, countClause, cmp.Or(scans.fullTime, scanQueryTime))
	if err != nil && api.AsError(err).Code != api.Forbidden {
		limit = " LIMIT " + strconv.Itoa(sampleRows)
		counts, omitted, err = p.queryStoredRows(ctx, name, limit+countClause, otherTime)
	}
	if err != nil {
		return api.AsError(err).Message
	}
	count := cmp.Or(counts...)
	if count.Invalid > 0 {
		s.warnf("the new schema rejects %d of %d stored rows; %s", count.Invalid, count.Checked, p.consequenceOfInvalidRows(name))
		if p.source.rollback != nil && p.checksUpdates(name) && p.target.call.Fabric.Edition().Has(edition.RollbackSchema) {
			s.Destructive = fmt.Sprintf("its schema rejects %d of %d stored rows, whose updates would fail", count.Invalid, count.Checked)
		}
		examples, _, _ := p.queryStoredRows(ctx, name, limit+examplesClause, otherTime) // the count is useful without them
		for _, row := range examples {
			quoted := strconv.Quote(row.Reason) // names of fields can have control characters
			s.warnf("for example, row %q: %s", row.Key, quoted[1:len(quoted)-1])
		}
	}
	if limit != "" && count.Checked == sampleRows {
		s.warnf("only %d rows were checked against the new schema; SCHEMA_VALIDATE checks all of them in a query", sampleRows)
	}
	if !rights.SeesAllRows() {
		s.warnf("only the rows that the caller may read were checked against the new schema")
	}
	if len(omitted) > 0 {
		s.warnf("some rows were not checked against the new schema: %s", summarize(omitted))
	}
	return ""
}

func (p *plan) schemaLevel(name string) string {
	level, _ := longSchema(p.want.Collections[name].Schema).Get("level")
	return level.Str()
}

// checksUpdates reports whether the new schema of a collection refuses the update of a row that already breaks it.
func (p *plan) checksUpdates(name string) bool {
	return p.schemaLevel(name) != "new" && p.schemaLevel(name) != "moderate"
}

func (p *plan) consequenceOfInvalidRows(name string) string {
	switch {
	case !p.checksUpdates(name):
		return "the level " + p.schemaLevel(name) + " still allows their updates"
	case p.source.rollback != nil:
		return "their updates will fail unless they correct the row, so consider a new deploy with a migration instead"
	case (p.hasMigrations || p.bringsBackMigrations()) && p.run == nil:
		return "unless the pending migrations correct them, their updates will fail"
	}
	return "their updates will fail unless they correct the row, so add a migration"
}

// bringsBackMigrations reports whether finished migrations will run on the rows that were written since a rollback or a failure.
func (p *plan) bringsBackMigrations() bool {
	state, err := p.transitionState()
	return err == nil && len(state.migrations) > 0
}

// queryStoredRows runs clauses over the rows of a collection. omitted describes the regions that refused or did not answer.
func (p *plan) queryStoredRows(ctx context.Context, name, clauses string, limit time.Duration) (found []scanRow, omitted []string, err error) {
	t, want := p.target, p.want.Collections[name]
	began := t.service.Monotonic()
	defer func() { t.scans.spent += t.service.Monotonic() - began }()
	defer deadline.Suspend(ctx)()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	ignored := value.Array()
	if want.Type == definition.KeyValue { // as in the check of a write
		ignored = value.Array(value.String("expireAt"))
	}
	var batch api.Batch
	err = t.runOperation("runQuery", "", func() (err error) {
		batch, err = t.service.Query(ctx, t.call, &api.QueryRequest{Text: "FOR d IN @@collection" + clauses,
			Bind:    objectOf(map[string]value.Value{"@collection": value.String(name), "schema": longSchema(want.Schema), "ignored": ignored}),
			Options: api.QueryOptions{Partial: want.Placement != nil, MaxRuntime: limit, NoCache: true}})
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	for _, warning := range batch.Warnings {
		omitted = append(omitted, warning.Message)
	}
	err = json.Unmarshal(fmt.Appendf(nil, "[%s]", batch.Rows), &found)
	return found, omitted, err
}
