package node

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestFormatOfDeferredErasures(t *testing.T) {
	t.Parallel()
	var reg registration
	err := json.Unmarshal([]byte(`{"erasures":{"subjects":["ab"],"detach":[{"collection":"c","key":"k","patch":{"to":null}}],"unknown":true}}`), &reg)
	want := &deferredErasures{[]string{"ab"}, []deferredDetach{{"c", "k", json.RawMessage(`{"to":null}`)}}, true}
	if err != nil || !reflect.DeepEqual(reg.Erasures, want) {
		t.Errorf("got %+v, %v", reg.Erasures, err)
	}
}
