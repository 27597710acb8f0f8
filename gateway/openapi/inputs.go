package openapi

// Inputs names what an operation declares: parameters as "?name", and members of the body as ".name" or ".outer.inner". The members of
// an array's elements count as those of the array.
func (o *Operation) Inputs() ([]string, error) {
	parameters, err := parse("{" + o.Query + "}")
	if err != nil {
		return nil, err
	}
	var names []string
	for _, m := range parameters.members {
		names = append(names, "?"+m.name)
	}
	body, err := o.Takes()
	if err != nil || body == nil {
		return names, err
	}
	return body.appendMembers(names, "")
}

// CommonInputs names the headers ("^Name") and parameters that many operations take.
func CommonInputs() (names []string) {
	for _, p := range append([]parameter{regionHeader, regionQuery}, common...) {
		names = append(names, map[string]string{"header": "^", "query": "?"}[p.in]+p.name)
	}
	return names
}

func (s *Shape) appendMembers(names []string, prefix string) (_ []string, err error) {
	if s.kind == named {
		if s, err = parse(shapes[s.name]); err != nil {
			return nil, err
		}
	}
	if s.kind == mapping { // the caller chooses its names
		return names, nil
	}
	for _, inner := range s.of {
		if names, err = inner.appendMembers(names, prefix); err != nil {
			return nil, err
		}
	}
	for _, m := range s.members {
		name := prefix + "." + m.name
		if names, err = m.shape.appendMembers(append(names, name), name); err != nil {
			return nil, err
		}
	}
	return names, nil
}
