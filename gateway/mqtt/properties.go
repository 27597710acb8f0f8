package mqtt

import (
	"encoding/base64"
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/mochi-mqtt/server/v2/packets"

	"github.com/selvedge-db/selvedge/value"
)

// These are the names under which a stream stores the standard properties of MQTT 5. User properties keep their own names; if a
// name is repeated, its last value wins.
const (
	contentType     = "mqtt-content-type"
	responseTopic   = "mqtt-response-topic"
	correlationData = "mqtt-correlation-data" // in base64
	payloadFormat   = "mqtt-payload-format"   // 0 or 1
	expiresAt       = "mqtt-expires"          // Unix milliseconds
	// userProperties holds all user properties as a JSON array of [name, value]. It is stored only if object members, which are
	// sorted and distinct, cannot represent them exactly.
	userProperties = "mqtt-user-properties"
)

// isReservedProperty reports whether a stored property has a meaning for the server, so that no user property may be stored under its name.
func isReservedProperty(name string) bool {
	switch name {
	case contentType, responseTopic, correlationData, payloadFormat, expiresAt, userProperties:
		return true
	}
	return false
}

// propertiesOf returns the properties that a stream stores for a PUBLISH: an object of strings, or null.
func propertiesOf(packet *packets.Packet, now int64) value.Value {
	p := &packet.Properties
	var members []value.Member
	add := func(name, text string) {
		members = append(members, value.Member{Name: name, Value: value.String(text)})
	}
	needsList := false
	for i, u := range p.User {
		reserved := isReservedProperty(u.Key)
		if !reserved {
			add(u.Key, u.Val)
		}
		needsList = needsList || reserved || i > 0 && u.Key <= p.User[i-1].Key
	}
	if needsList {
		add(userProperties, encodeUserProperties(p.User))
	}
	if p.ContentType != "" {
		add(contentType, p.ContentType)
	}
	if p.ResponseTopic != "" {
		add(responseTopic, p.ResponseTopic)
	}
	if p.CorrelationData != nil {
		add(correlationData, base64.StdEncoding.EncodeToString(p.CorrelationData))
	}
	if p.PayloadFormatFlag {
		add(payloadFormat, strconv.Itoa(int(p.PayloadFormat)))
	}
	if p.MessageExpiryInterval > 0 {
		add(expiresAt, expiryText(now, p.MessageExpiryInterval))
	}
	if len(members) == 0 {
		return value.Null()
	}
	return value.Object(members...)
}

func expiryText(now int64, seconds uint32) string {
	return strconv.FormatInt(now+int64(seconds)*1000, 10)
}

func encodeUserProperties(list []packets.UserProperty) string {
	pairs := make([]value.Value, len(list))
	for i, u := range list {
		pairs[i] = value.Array(value.String(u.Key), value.String(u.Val))
	}
	return string(value.AppendJSON(nil, value.Array(pairs...)))
}

// setProperties is the inverse of propertiesOf. It omits values that are illegal in a packet, because publishers over HTTP can
// store any text. It reports whether the message has expired. Even then the properties are valid, so that a delivery in
// progress can finish.
func setProperties(p *packets.Properties, from value.Value, now int64) (expired bool) {
	var listed map[string]bool
	if list, ok := from.Get(userProperties); ok {
		listed = addUserProperties(p, list.Str())
	}
	for _, m := range from.Members() {
		switch text := m.Value.Str(); {
		case m.Name == correlationData:
			if data, err := base64.StdEncoding.DecodeString(text); err == nil && len(data) <= math.MaxUint16 {
				p.CorrelationData = data
			}
		case m.Name == expiresAt:
			if at, err := strconv.ParseInt(text, 10, 64); err == nil {
				p.MessageExpiryInterval, expired = uint32(min((max(at, now+1)-now-1)/1000+1, math.MaxUint32)), at <= now
			}
		case m.Name == userProperties, !validString(text):
		case m.Name == contentType:
			p.ContentType = text
		case m.Name == responseTopic && !strings.ContainsAny(text, "+#"):
			p.ResponseTopic = text
		case m.Name == payloadFormat && (text == "0" || text == "1"):
			p.PayloadFormat, p.PayloadFormatFlag = text[0]-'0', true
		case !isReservedProperty(m.Name) && !listed[m.Name] && validString(m.Name):
			p.User = append(p.User, packets.UserProperty{Key: m.Name, Val: text})
		}
	}
	return expired
}

// addUserProperties adds the user properties of a stored list, and returns their names.
func addUserProperties(p *packets.Properties, list string) map[string]bool {
	var pairs [][2]string
	if json.Unmarshal([]byte(list), &pairs) != nil {
		return nil
	}
	names := map[string]bool{}
	for _, pair := range pairs {
		if validString(pair[0]) && validString(pair[1]) {
			p.User, names[pair[0]] = append(p.User, packets.UserProperty{Key: pair[0], Val: pair[1]}), true
		}
	}
	return names
}

// validString reports whether text is a legal MQTT string.
func validString(text string) bool {
	return len(text) <= math.MaxUint16 && utf8.ValidString(text) && !strings.Contains(text, "\x00")
}
