package http

import (
	"net/http"

	"github.com/selvedge-db/selvedge/api/roles"
	"github.com/selvedge-db/selvedge/value"
)

// These handlers serve /user/NAME/... and /key/ID/...: the attributes and access levels of a user or API key (the holder).
// Attributes are named values that the conditions of roles can test. A level is a coarse permission on a fabric or a resource in it:
// rw, ro, wo or none. Macrometa and ArangoDB clients set permissions this way instead of with roles.

// grantResource reads the resource (a roles.Subject) that the path names after /database. Drivers of AQL databases omit the
// kind, and put a collection directly after its database.
func (q *request) grantResource() roles.Subject {
	s := roles.Subject{Fabric: q.path.at(3), Kind: q.path.at(4), Name: q.path.at(5)}
	if q.path.n == 5 && !roles.HasLevels(s.Kind) {
		s.Kind, s.Name = roles.KindCollection, s.Kind
	}
	return s
}

// levelName returns the name under which a reply lists the access level of a resource.
func levelName(s roles.Subject) string {
	switch s.Kind {
	case "":
		return s.Fabric
	case roles.KindStream:
		return s.Name
	}
	return s.Fabric + "/" + s.Name
}

// levelsValue maps names to access levels. With full, each entry also has the levels of its collections.
func levelsValue(list []roles.NamedLevel, full bool) value.Value {
	out := make([]value.Member, len(list))
	for i, l := range list {
		out[i] = str(l.Name, string(l.Level))
		if full {
			out[i] = member(l.Name, value.Object(str("permission", string(l.Level)), member("collections", levelsValue(l.Collections, false))))
		}
	}
	return value.Object(out...)
}

// listFabricLevels answers GET /user/NAME/database.
func (q *request) listFabricLevels() error {
	full, err := q.query.flag("full", false)
	if err != nil {
		return err
	}
	all, err := roles.Of(q.server.service).FabricLevels(q.ctx, &q.call, q.holder(), full)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, levelsValue(all, full))
}

// getLevel answers GET /user/NAME/database/FABRIC and the paths below it. Without a name it lists the resources of a kind.
func (q *request) getLevel() error {
	full, err := q.query.flag("full", false)
	if err != nil {
		return err
	}
	subject := q.grantResource()
	if subject.Kind != "" && subject.Name == "" {
		all, err := roles.Of(q.server.service).Levels(q.ctx, &q.call, q.holder(), subject, full)
		if err != nil {
			return err
		}
		return q.result(http.StatusOK, levelsValue(all, false))
	}
	l, err := roles.Of(q.server.service).Level(q.ctx, &q.call, q.holder(), subject)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.String(string(l)))
}

// readGrant reads the access level from the request's body.
func (q *request) readGrant() (roles.Level, error) {
	body, err := q.json()
	if err != nil {
		return "", err
	}
	f := object(body)
	l := f.want("grant")
	return roles.Level(l), f.err
}

// setLevel answers PUT /user/NAME/database/FABRIC and what is below it.
func (q *request) setLevel() error {
	l, err := q.readGrant()
	if err != nil {
		return err
	}
	subject := q.grantResource()
	if err := roles.Of(q.server.service).SetLevel(q.ctx, &q.call, q.holder(), subject, l); err != nil {
		return err
	}
	// The level comes last, so that it wins if its resource is named "warnings".
	return q.ok(http.StatusOK, append(warningsMember(roles.LevelWarnings(subject, l)), str(levelName(subject), string(l)))...)
}

// clearLevel answers DELETE /user/NAME/database/FABRIC and what is below it.
func (q *request) clearLevel() error {
	if err := roles.Of(q.server.service).SetLevel(q.ctx, &q.call, q.holder(), q.grantResource(), ""); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}

// getBilling answers GET /user/NAME/billing.
func (q *request) getBilling() error {
	l, err := roles.Of(q.server.service).Billing(q.ctx, &q.call, q.holder())
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, value.Object(str("billing", string(l))))
}

// setBilling answers PUT /user/NAME/billing.
func (q *request) setBilling() error {
	l, err := q.readGrant()
	if err != nil {
		return err
	}
	if err := roles.Of(q.server.service).SetBilling(q.ctx, &q.call, q.holder(), l); err != nil {
		return err
	}
	return q.ok(http.StatusOK, str("billing", string(l)))
}

// clearBilling answers DELETE /user/NAME/billing.
func (q *request) clearBilling() error {
	if err := roles.Of(q.server.service).SetBilling(q.ctx, &q.call, q.holder(), ""); err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}

// getAttributes answers GET /user/NAME/attributes.
func (q *request) getAttributes() error {
	all, err := roles.Of(q.server.service).Attributes(q.ctx, &q.call, q.holder())
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, all)
}

// setAttributes answers PUT /user/NAME/attributes. Attributes that the body omits are unchanged.
func (q *request) setAttributes() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	all, err := roles.Of(q.server.service).SetAttributes(q.ctx, &q.call, q.holder(), body)
	if err != nil {
		return err
	}
	return q.result(http.StatusOK, all)
}

// allAttributes stands for every attribute in DELETE /user/NAME/attributes/ATTRIBUTE.
const allAttributes = "truncate"

// removeAttribute answers DELETE /user/NAME/attributes/ATTRIBUTE. It succeeds even if the attribute does not exist.
func (q *request) removeAttribute() error {
	var err error
	if name := q.path.at(3); name != allAttributes {
		_, err = roles.Of(q.server.service).SetAttributes(q.ctx, &q.call, q.holder(), value.Object(member(name, value.Null())))
	} else {
		err = roles.Of(q.server.service).ClearAttributes(q.ctx, &q.call, q.holder())
	}
	if err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}
