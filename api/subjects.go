package api

import (
	"context"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api/applylock"
	"github.com/selvedge-db/selvedge/api/batched"
	"github.com/selvedge-db/selvedge/api/regional"
	"github.com/selvedge-db/selvedge/api/session"
	"github.com/selvedge-db/selvedge/clock"
	"github.com/selvedge-db/selvedge/fabric/reserved"
	"github.com/selvedge-db/selvedge/internal/feature"
	"github.com/selvedge-db/selvedge/internal/scope/call"
	"github.com/selvedge-db/selvedge/region"
	"github.com/selvedge-db/selvedge/value"
)

// Subjects erases one person's rows (a GDPR data subject), or moves them between regions: partitions that only some locations store.
type Subjects struct {
	Regions Regions
	Region  string
}

// Move starts moving a subject to another region, unless that has begun, and returns the progress. id is from an earlier reply, or empty.
func (s Subjects) Move(ctx context.Context, subject, to, id string) (value.Value, error) {
	return s.move(ctx, moveMethod, subject, to, id)
}

// CancelMove asks to give up a move, and returns the progress.
func (s Subjects) CancelMove(ctx context.Context, subject, to, id string) (value.Value, error) {
	return s.move(ctx, "subject.cancel", subject, to, id)
}

const moveMethod = "subject.move"

func (s Subjects) move(ctx context.Context, method, subject, to, id string) (value.Value, error) {
	source, err := s.Regions.Get(s.Region)
	if err == nil {
		err = s.check(subject)
	}
	if err == nil && !source.Releases(region.RowData) {
		err = s.requireAdmin("the region's policy restricts moving data out of it")
	}
	if err == nil {
		_, err = s.Regions.Get(to)
	}
	if err == nil && to == s.Region {
		err = Fail(BadParameter, "the data subject is in region %s already: name another region", to)
	}
	if err == nil && id == "" && method == moveMethod {
		parent := parentOf(s.Regions.Call.Fabric)
		if err = batched.RefuseMoves(parent); err == nil {
			err = applylock.AllowMoves(ctx, parent, s.Regions.Service.Now())
		}
	}
	if err != nil {
		return value.Null(), err
	}
	return s.call(ctx, method, value.Object().With("subject", value.String(subject)).With("to", value.String(to)).With("id", value.String(id)))
}

// Erase starts an erasure, unless it has begun, and returns the progress. now truncates the region's change history before it expires.
func (s Subjects) Erase(ctx context.Context, subject string, now bool) (value.Value, error) {
	err := s.checkErasure(subject, now)
	if err == nil {
		err = s.checkVersions(ctx, subject)
	}
	if err != nil {
		return value.Null(), err
	}
	receipt, err := s.call(ctx, "subject.erase", value.Object().With("subject", value.String(subject)).With("now", value.Bool(now)))
	if err != nil {
		return receipt, err
	}
	return s.extendSession(receipt), nil
}

// checkErasure refuses an invalid subject name, and a caller who may not erase.
func (s Subjects) checkErasure(subject string, now bool) error {
	if err := s.check(subject); err != nil || !now {
		return err
	}
	return s.requireAdmin("the option `now` truncates the change history of the whole region")
}

// MethodCheckErasure is the call to the parent at this location that fails if a member of an older version would get an erasure wrong.
// Its body is the name of the subject.
const MethodCheckErasure = "check-erasure.1"

// CheckErasureCall is the call of MethodCheckErasure. It takes the name of the subject.
var CheckErasureCall = call.Call[string, call.None]{Method: MethodCheckErasure, From: call.ThisLocation, To: call.Parent, Shows: region.RowData,
	Request: call.Text(), Reply: call.Empty()}

func mayHaveOlderMembers(c *Call) bool {
	parent := parentOf(c.Fabric)
	return parent != nil && feature.Lacks(parent.FeatureLevel(), feature.Repairs)
}

// checkVersions runs where the request has arrived, because the member that starts the erasure may be the older one.
func (s Subjects) checkVersions(ctx context.Context, subject string) error {
	if !mayHaveOlderMembers(s.Regions.Call) {
		return nil
	}
	if _, err := s.Regions.Get(s.Region); err != nil {
		return err
	}
	service := s.Regions.Service
	_, err := CheckErasureCall.SendAt(ctx, service.Regions, service.planet.Local().Name, s.Regions.ref(""), subject)
	return orNil(err)
}

// Erasures returns the region's records of subjects that were erased or moved away.
func (s Subjects) Erasures(ctx context.Context) (list []value.Value, err error) {
	for after := value.String(""); ; after, _ = list[len(list)-1].Get("record") {
		page, err := s.call(ctx, "subject.list", after)
		if err != nil || len(page.Items()) == 0 {
			return list, err
		}
		list = append(list, page.Items()...)
	}
}

// MethodDroppedErasures is the call that the leading machine of this location serves for Regions.DroppedErasures.
const MethodDroppedErasures = "admin.dropped-erasures"

// DroppedErasures returns a list of erased subjects for each name that a dropped region has had.
func (r Regions) DroppedErasures(ctx context.Context) (value.Value, error) {
	if _, ok := r.Service.Regions.(regional.Admin); !ok { // this location cannot have dropped any
		return value.Array(), nil
	}
	reply, err := r.Service.Regions.CallAt(ctx, r.Service.planet.Local().Name, r.ref(""), MethodDroppedErasures, []byte("{}"))
	return value.Lazy(reply), orNil(err)
}

// check refuses an invalid subject name, and a caller who may not write all collections and streams that are stored in regions.
func (s Subjects) check(name string) error {
	c := s.Regions.Call
	for _, coll := range parentOf(c.Fabric).Schema().All() {
		if coll.Placement == nil || coll.Derived || coll.Publisher.Name != "" || reserved.Hidden(coll.Name) {
			continue // it is not stored in regions, or is a materialized query, a change stream or a system collection
		}
		if c.may(coll.Name, policy.Write) != nil || c.isRestricted(coll.Name) {
			return Fail(Forbidden, "the right to write all rows and fields of every placed collection and stream is missing")
		}
	}
	const maxName = 1024
	subject, _ := region.SubjectOf(name)
	if keyRegion, ok := region.OfKey(name); !ok || keyRegion != s.Region || subject != name || len(name) > maxName {
		return Fail(BadParameter, "subject: want the first two parts of a key of this region, such as %s:ana", s.Region)
	}
	return nil
}

func (s Subjects) requireAdmin(reason string) error {
	if rights := s.Regions.Call.Rights; rights != nil && !rights.Fabric().Has(policy.Admin) {
		return Fail(Forbidden, "the right to administer the fabric is missing: %s", reason)
	}
	return nil
}

func (s Subjects) call(ctx context.Context, method string, request value.Value) (value.Value, error) {
	if _, err := s.Regions.Get(s.Region); err != nil {
		return value.Null(), err
	}
	reply, err := s.Regions.Service.Regions.Call(ctx, s.Regions.ref(s.Region), method, value.AppendJSON(nil, request)) // served by cluster/subject
	if err != nil {
		return value.Null(), AsError(err)
	}
	return value.Parse(reply, value.DefaultLimits)
}

// sawSubject extends the session if err tells the caller of an erasure or a move, so that no other member shows it the old rows.
func (c *Call) sawSubject(err error) {
	if err != nil && c.Fabric != nil && (AsError(err).Code == SubjectErased || AsError(err).Code == SubjectMoved) {
		c.saw(c.Fabric.Core().VisibleVector())
	}
}

// sawSubjects is sawSubject for the items of a bulk write.
func (c *Call) sawSubjects(items []Item) {
	for i := range items {
		if items[i].Err != nil {
			c.sawSubject(items[i].Err)
		}
	}
}

// extendSession moves the version vectors of a receipt into the session. A subject that has moved is erased in another region.
func (s Subjects) extendSession(receipt value.Value) value.Value {
	c := s.Regions.Call
	seen, _ := receipt.Get("seen")
	for _, m := range seen.Members() {
		vector, _ := clock.ParseVector(m.Value.Str()) // a member has written it
		if name := s.Regions.ref(m.Name).FabricName(); name == c.FabricName {
			c.saw(vector)
		} else {
			s.Regions.Service.Scopes.MergeSession(c, session.Token(c.Tenant, name, vector), "")
		}
	}
	return receipt.Without("seen")
}
