package functions

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/migration"
	"github.com/selvedge-db/selvedge/compute/scope"
	"github.com/selvedge-db/selvedge/query/ast"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// scan is a query of which each region's run sees only its own rows.
type scan struct {
	text, over string
	bind       value.Value
	keyed      string // a query that writes nothing, and returns [key, row] for each row
	limited    bool
}

// page is the last result of a scan.
type page struct {
	regions []string
	writes  int // dryRun.writes at that time
}

// share is what a region has used of the sample.
type share struct {
	time         time.Duration
	bytes, pages int
	ended        bool
}

func hasOperation[T ast.Operation](b *ast.Block) (found bool) {
	ast.WalkBlock(b, func(op ast.Operation) bool {
		_, is := op.(T)
		found = found || is
		return true
	}, func(ast.Expr) bool { return true })
	return found
}

func (r *dryRun) query(call string, args []value.Value) ([]byte, error) {
	text, bind, router := args[0].Str(), args[1], r.host.router
	f := router.scopes().Footprint(r.host.ctx, &api.QueryRequest{Text: text, Bind: bind})
	if f.Body == nil {
		return nil, errIncomparable
	}
	loop := migration.FootprintOf(router.parent().Fabric, text, bind)
	isScan, writes := r.isScan(f, &loop), len(f.Writes) > 0
	if !isScan && !writes {
		if loop.NeedsAllOfOver && len(bind.Members()) == 0 && r.writes == 0 && !slices.Contains(r.totals[loop.Over], call) {
			r.totals[loop.Over] = append(r.totals[loop.Over], call)
		}
		return r.read(call, "query", args)
	}
	_, returns := f.Body.Ops[len(f.Body.Ops)-1].(*ast.Return)
	var keys, rows []value.Value
	if isScan && (returns || loop.HasLimit && r.over != "") {
		var err error
		if keys, rows, err = r.scan(scan{text, loop.Over, bind, keyedQuery(text, f.Body, loop.Over), loop.HasLimit}); err != nil {
			return nil, err
		}
	}
	if writes {
		r.recordQuery(f, args, keys)
	}
	if !returns {
		rows = nil
	}
	return value.AppendJSON(nil, value.Array(rows...)), nil
}

// isScan mirrors router.checkSplit and migrationTx.ownRows.
func (r *dryRun) isScan(f api.QueryFootprint, loop *migration.Footprint) bool {
	if r.over == "" {
		return loop.Over != "" && f.Home == ""
	}
	parent := r.host.router.parent().Fabric
	over, p := scope.Placement(parent, r.over), scope.Placement(parent, loop.Over)
	return over != nil && p != nil && !loop.NeedsAllOfOver && !r.hasShare && scope.Covers(over, p)
}

// recordQuery records a query that writes. keys are those of the rows that it has scanned, if they are known.
func (r *dryRun) recordQuery(f api.QueryFootprint, args, keys []value.Value) {
	r.noteFields(f.Writes[0].Name, args)
	if r.written[f.Home] = true; !hasOperation[*ast.For](f.Body) {
		r.recordCall("query", args)
		return
	}
	query := digest("query", args[0])
	r.writes++
	r.effects.add(effectTarget{what: query, bulk: true}, 0, 1)
	r.recordParameters(query, "", value.Array(keys...), false)
	r.recordParameters(query, "", args[1], !r.paged || countScans(f) == 0) // otherwise they may be the bounds of a page
}

var (
	writtenRow = regexp.MustCompile(`\b(OLD|NEW)\b`)
	randomCall = regexp.MustCompile(`(?i)\bRAND\s*\(`)
)

// keyedQuery returns scan.keyed, or "" if the rows of a query do not each come from one document of a collection.
func keyedQuery(text string, body *ast.Block, over string) string {
	variable, result, end := "", "null", len(text)
	for _, op := range body.Ops {
		switch op := op.(type) {
		case *ast.For:
			if in, ok := op.In.(*ast.CollectionRef); ok && in.Collection.Name == over && variable == "" {
				variable = "`" + op.Var.Name + "`"
			}
		case *ast.Modify, *ast.Upsert:
			end = min(end, op.At().Offset)
		case *ast.Collect:
			return ""
		case *ast.Return:
			if op.Distinct || !strings.HasPrefix(strings.ToUpper(text[op.Pos.Offset:]), "RETURN") {
				return ""
			}
			if result = text[op.Pos.Offset+len("RETURN"):]; end < len(text) {
				result = writtenRow.ReplaceAllLiteralString(result, variable)
			}
			end = min(end, op.Pos.Offset)
		}
	}
	if variable == "" || randomCall.MatchString(text[:end]) {
		return ""
	}
	return text[:end] + " RETURN [" + variable + "._key, (" + result + "\n)]"
}

// scan returns the rows of a scan, and their keys.
func (r *dryRun) scan(s scan) (keys, rows []value.Value, err error) {
	id := digest(s.text, s.bind)
	if last, repeated := r.pages[id]; repeated && last.writes < r.writes { // the code expects that its writes have removed those rows
		for _, name := range last.regions {
			r.shares[name] = share{ended: true}
		}
	}
	pairs, err := r.fetch(s)
	if err != nil {
		return nil, nil, err
	}
	query := s.text
	if r.over == "" && !s.limited { // another writer can move a row between the results for two parameters
		query += strconv.FormatUint(id, 16)
	}
	occurrences, sizes := map[string]int{}, map[string]int{}
	for _, pair := range pairs {
		key, row := pair.Items()[0], pair.Items()[1]
		name, ok := region.OfKey(key.Str())
		nth := occurrences[key.Str()]
		if occurrences[key.Str()]++; !ok || nth > 0 && s.limited { // a page can end between the rows of a document
			return nil, nil, errIncomparable
		}
		if !r.scans(name) { // a lookup by key reaches every region
			continue
		}
		if row, ok = r.commonVersion(name, rowID{query, key.Str()}, nth, row); ok {
			keys, rows = append(keys, key), append(rows, row)
			sizes[name] += pair.Memory()
		} else if s.limited { // the page is shorter than the code expects
			r.partial = true
		}
	}
	r.charge(sizes)
	r.pages[id] = page{slices.Collect(maps.Keys(sizes)), r.writes}
	r.hasShare, r.paged = r.hasShare || len(rows) > 0, r.paged || s.limited
	return keys, rows, nil
}

func (r *dryRun) scans(name string) bool {
	return (r.whole == nil || name == r.region) && !r.shares[name].ended
}

// fetch runs scan.keyed in the regions that the run still scans. It reads as a member, because nothing is stored.
func (r *dryRun) fetch(s scan) ([]value.Value, error) {
	router := r.host.router
	placed := r.service.Scopes.Placed(router.parent(), s.over)
	if placed == nil || s.keyed == "" {
		return nil, errIncomparable
	}
	names, err := placed.Regions()
	if err != nil {
		return nil, err
	}
	if r.regions == nil {
		r.regions = slices.Clone(names)
	}
	r.partial = r.partial || slices.ContainsFunc(names, func(name string) bool { return r.shares[name].ended })
	if names = slices.DeleteFunc(names, func(name string) bool { return !r.scans(name) }); len(names) == 0 {
		return nil, nil
	}
	q := &api.QueryRequest{Text: s.keyed, Bind: usedParameters(s.keyed, s.bind), BatchSize: maxFunctionRows}
	q.ScanOnly(s.over, names)
	var b api.Batch
	err = router.scopes().Spanning(false, func() (err error) {
		b, err = r.host.atomicQuery(q)
		return err
	})
	if err != nil {
		return nil, err
	}
	r.partial = r.partial || b.More
	pairs, err := value.Parse([]byte("["+string(b.Rows)+"]"), value.Limits{Bytes: len(b.Rows) + 2})
	return pairs.Items(), err
}

var parameterName = regexp.MustCompile(`@@?\w+`)

func usedParameters(text string, bind value.Value) value.Value {
	used := parameterName.FindAllString(text, -1)
	return value.Object(slices.DeleteFunc(slices.Clone(bind.Members()), func(m value.Member) bool { return !slices.Contains(used, "@"+m.Name) })...)
}

// commonVersion returns the nth row of a document as the run over all regions has first seen it. Other runs get no further rows,
// unless a migration has ended without them twice, as after taking the first ten. The LIMIT of a schedule only sizes a batch.
func (r *dryRun) commonVersion(regionName string, id rowID, nth int, row value.Value) (_ value.Value, ok bool) {
	switch {
	case nth < len(r.rows[id]):
	case r.whole == nil:
		r.rows[id], r.keys[id.key] = append(r.rows[id], row), true
	case r.over == "" || r.whole.partial:
		return row, false
	default:
		r.extra[id] = true
		return row, r.extraBefore[id]
	}
	if r.seen[regionName] == nil {
		r.seen[regionName] = map[rowID]int{}
	}
	r.seen[regionName][id] = max(r.seen[regionName][id], nth+1)
	return r.rows[id][nth], true
}

// charge adds a page to the shares of its regions.
func (r *dryRun) charge(sizes map[string]int) {
	if r.whole != nil {
		return
	}
	now := r.service.Compute.Clock.Monotonic()
	for name, size := range sizes {
		used := r.shares[name]
		used.time, used.bytes = used.time+(now-r.lastScan)/time.Duration(len(sizes)), used.bytes+size
		used.pages++
		used.ended = used.pages >= minSamplePages && used.time > sampleTime/time.Duration(len(r.regions)) || used.bytes > sampleBytes/len(r.regions)
		r.shares[name] = used
	}
	r.lastScan = now
}
