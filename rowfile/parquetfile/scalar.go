package parquetfile

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/selvedge-db/selvedge/value"
)

// maxDecimalDigits is far above the 76 digits that writers use, and keeps the conversion to text fast.
const maxDecimalDigits = 300

// scalarConverter turns the stored bytes of a value into JSON. An error fails only that
// row.
type scalarConverter struct {
	typeName string
	append   func(dst, raw []byte) ([]byte, error)
}

// scalarOf returns the converter for a column. Its append is nil if the
// physical type cannot hold the logical type.
func scalarOf(e *format.SchemaElement, c *column) scalarConverter {
	is32, is64 := c.physical == format.Int32, c.physical == format.Int64
	isBytes := c.physical == format.ByteArray || c.physical == format.FixedLenByteArray
	scalarIf := func(fits bool, typeName string, appendValue func(dst, raw []byte) ([]byte, error)) scalarConverter {
		if !fits {
			return scalarConverter{}
		}
		return scalarConverter{typeName, appendValue}
	}
	switch t := logicalType(e).(type) {
	case *format.StringType, *format.EnumType:
		return scalarIf(isBytes, "text", appendText)
	case *format.JsonType:
		return scalarIf(isBytes, "json", appendJSON)
	case *format.UUIDType:
		return scalarIf(c.width == 16, "text", appendUUID)
	case *format.Float16Type:
		return scalarIf(c.width == 2, "number", c.appendFloat)
	case *format.DecimalType:
		return scalarIf((is32 || is64 || isBytes) && t.Scale >= 0 && t.Scale <= maxDecimalDigits, "number", func(dst, raw []byte) ([]byte, error) {
			return c.appendDecimal(dst, raw, int(t.Scale))
		})
	case *format.IntType:
		if !t.IsSigned {
			return scalarIf(is32 || is64, "number", func(dst, raw []byte) ([]byte, error) {
				return strconv.AppendUint(dst, uint64(c.integer(raw))&(math.MaxUint64>>(64-8*c.width)), 10), nil
			})
		}
	case *format.DateType:
		return scalarIf(is32, "date", func(dst, raw []byte) ([]byte, error) {
			if n := c.integer(raw); n == math.MaxInt32 || n == -math.MaxInt32 {
				return appendInfinity(dst, n), nil
			}
			return appendTime(dst, time.Unix(c.integer(raw)*86400, 0), time.DateOnly), nil
		})
	case *format.TimeType:
		unit := unitOf(t.Unit)
		return scalarIf((is32 || is64) && unit > 0, "time", func(dst, raw []byte) ([]byte, error) {
			return appendTimeOfDay(dst, c.integer(raw), unit)
		})
	case *format.TimestampType:
		unit := unitOf(t.Unit)
		layout := timestampLayout(unit, t.IsAdjustedToUTC)
		if c.physical != format.Int96 {
			return scalarIf(is64 && unit > 0, "timestamp", func(dst, raw []byte) ([]byte, error) {
				if n := c.integer(raw); n == math.MaxInt64 || n == -math.MaxInt64 {
					return appendInfinity(dst, n), nil
				}
				return appendTime(dst, timeOf(c.integer(raw), unit), layout), nil
			})
		}
	}
	if e.ConvertedType.Valid && e.ConvertedType.V == deprecated.Interval {
		return scalarIf(c.width == 12, "text", appendInterval)
	}
	return c.physicalScalar()
}

func (c *column) physicalScalar() scalarConverter {
	switch c.physical {
	case format.Boolean:
		return scalarConverter{"boolean", func(dst, raw []byte) ([]byte, error) { return strconv.AppendBool(dst, raw[0] != 0), nil }}
	case format.Int32, format.Int64:
		return scalarConverter{"number", func(dst, raw []byte) ([]byte, error) { return strconv.AppendInt(dst, c.integer(raw), 10), nil }}
	case format.Float, format.Double:
		return scalarConverter{"number", c.appendFloat}
	case format.Int96:
		return scalarConverter{"timestamp", appendInt96}
	}
	c.reader.warnf("column %q holds bytes, which are imported as text in base64; if they are text, write the column as a string", c.path)
	return scalarConverter{"text", func(dst, raw []byte) ([]byte, error) {
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), raw), '"'), nil
	}}
}

// logicalType returns the logical type of an element, also from the annotations
// of older writers.
func logicalType(e *format.SchemaElement) format.LogicalTypeValue {
	if e.LogicalType.Value != nil || !e.ConvertedType.Valid {
		return e.LogicalType.Value
	}
	millis, micros := format.TimeUnit{Value: &format.MilliSeconds{}}, format.TimeUnit{Value: &format.MicroSeconds{}}
	switch e.ConvertedType.V {
	case deprecated.UTF8, deprecated.Enum:
		return &format.StringType{}
	case deprecated.Json:
		return &format.JsonType{}
	case deprecated.Decimal:
		return &format.DecimalType{Scale: e.Scale.V}
	case deprecated.Date:
		return &format.DateType{}
	case deprecated.TimeMillis:
		return &format.TimeType{Unit: millis}
	case deprecated.TimeMicros:
		return &format.TimeType{Unit: micros}
	case deprecated.TimestampMillis:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: millis}
	case deprecated.TimestampMicros:
		return &format.TimestampType{IsAdjustedToUTC: true, Unit: micros}
	case deprecated.Uint8, deprecated.Uint16, deprecated.Uint32, deprecated.Uint64:
		return &format.IntType{}
	}
	return nil
}

func unitOf(unit format.TimeUnit) time.Duration {
	switch unit.Value.(type) {
	case *format.MilliSeconds:
		return time.Millisecond
	case *format.MicroSeconds:
		return time.Microsecond
	case *format.NanoSeconds:
		return time.Nanosecond
	}
	return 0
}

func (c *column) integer(raw []byte) int64 {
	if c.physical == format.Int32 {
		return int64(int32(binary.LittleEndian.Uint32(raw)))
	}
	return int64(binary.LittleEndian.Uint64(raw))
}

func appendText(dst, raw []byte) ([]byte, error) {
	if !utf8.Valid(raw) {
		return dst, errors.New("the text is not valid UTF-8")
	}
	return value.AppendQuoted(dst, string(raw)), nil
}

func appendJSON(dst, raw []byte) ([]byte, error) {
	if !utf8.Valid(raw) {
		return dst, errors.New("the JSON is not valid UTF-8")
	}
	out := bytes.NewBuffer(dst)
	if err := json.Compact(out, raw); err != nil {
		return dst, fmt.Errorf("the value is not valid JSON: %w", err)
	}
	return out.Bytes(), nil
}

func appendUUID(dst, raw []byte) ([]byte, error) {
	return fmt.Appendf(dst, `"%x-%x-%x-%x-%x"`, raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:]), nil
}

func (c *column) appendFloat(dst, raw []byte) ([]byte, error) {
	var f float64
	switch len(raw) {
	case 2:
		f = float16(binary.LittleEndian.Uint16(raw))
	case 4: // use the shortest decimal, so that 0.1 does not become 0.10000000149011612
		f, _ = strconv.ParseFloat(strconv.FormatFloat(float64(math.Float32frombits(binary.LittleEndian.Uint32(raw))), 'g', -1, 32), 64)
	default:
		f = math.Float64frombits(binary.LittleEndian.Uint64(raw))
	}
	name := `"NaN"`
	switch {
	case math.IsInf(f, 1):
		name = `"Infinity"`
	case math.IsInf(f, -1):
		name = `"-Infinity"`
	case !math.IsNaN(f):
		return append(dst, value.Float(f).Digits()...), nil
	}
	if !c.hasNonFinite {
		c.hasNonFinite = true
		c.reader.warnf("column %q has %s in row %d; JSON has no such number, so NaN and infinities are imported as text", c.path, name, c.reader.row)
	}
	return append(dst, name...), nil
}

func float16(bits uint16) float64 {
	exponent, fraction := int(bits>>10&31), float64(bits&1023)
	f := math.Ldexp(1024+fraction, exponent-25)
	switch {
	case exponent == 0:
		f = math.Ldexp(fraction, -24)
	case exponent == 31 && fraction == 0:
		f = math.Inf(1)
	case exponent == 31:
		f = math.NaN()
	}
	return math.Copysign(f, float64(int16(bits)))
}

func (c *column) appendDecimal(dst, raw []byte, scale int) ([]byte, error) {
	var digits string
	switch {
	case c.physical == format.Int32 || c.physical == format.Int64:
		digits = strconv.FormatInt(c.integer(raw), 10)
	case len(raw) > maxDecimalDigits*2/5: // a byte holds less than 2.5 decimal digits
		return dst, fmt.Errorf("the decimal number has %d bytes, too many for a document", len(raw))
	default:
		n := new(big.Int).SetBytes(raw)
		if len(raw) > 0 && raw[0] >= 0x80 {
			n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(raw))))
		}
		digits = n.String()
	}
	digits, negative := strings.CutPrefix(digits, "-")
	if negative {
		dst = append(dst, '-')
	}
	digits = strings.Repeat("0", max(scale+1-len(digits), 0)) + digits
	if dst = append(dst, digits[:len(digits)-scale]...); scale > 0 {
		dst = append(append(dst, '.'), digits[len(digits)-scale:]...)
	}
	return dst, nil
}

// appendInfinity appends "infinity" or "-infinity". DuckDB and PostgreSQL store these dates as the largest integer and its negation.
func appendInfinity(dst []byte, sign int64) []byte {
	if sign < 0 {
		return append(dst, `"-infinity"`...)
	}
	return append(dst, `"infinity"`...)
}

func timeOf(n int64, unit time.Duration) time.Time {
	perSecond := int64(time.Second / unit)
	return time.Unix(n/perSecond, n%perSecond*int64(unit))
}

// timestampLayout returns a layout whose texts sort by time. Before a zone the fraction needs a fixed width, because "00.15Z" sorts
// before "00.1Z".
func timestampLayout(unit time.Duration, utc bool) string {
	const seconds = "2006-01-02T15:04:05"
	switch {
	case !utc:
		return seconds + ".999999999"
	case unit == time.Millisecond:
		return seconds + ".000Z"
	case unit == time.Microsecond:
		return seconds + ".000000Z"
	}
	return seconds + ".000000000Z"
}

func appendTime(dst []byte, t time.Time, layout string) []byte {
	return append(t.UTC().AppendFormat(append(dst, '"'), layout), '"')
}

func appendTimeOfDay(dst []byte, n int64, unit time.Duration) ([]byte, error) {
	switch day := int64(24 * time.Hour / unit); {
	case n == day:
		return append(dst, `"24:00:00"`...), nil
	case n < 0 || n > day:
		return dst, errors.New("the time is not within a day")
	}
	return appendTime(dst, timeOf(n, unit), "15:04:05.999999999"), nil
}

// appendInt96 reads the timestamps of Impala and Spark: nanoseconds of the day, then the Julian day.
func appendInt96(dst, raw []byte) ([]byte, error) {
	const julianUnixEpoch = 2440588
	days := int64(int32(binary.LittleEndian.Uint32(raw[8:]))) - julianUnixEpoch
	if days < -julianUnixEpoch {
		return dst, errors.New("the INT96 time has a negative Julian day, so it has probably overflowed; write the column as TIMESTAMP_MICROS")
	}
	return appendTime(dst, time.Unix(days*86400, int64(binary.LittleEndian.Uint64(raw))), timestampLayout(time.Nanosecond, true)), nil
}

// appendInterval writes months, days and milliseconds as a duration of ISO 8601.
func appendInterval(dst, raw []byte) ([]byte, error) {
	number := binary.LittleEndian.Uint32
	return fmt.Appendf(dst, `"P%dM%dDT%sS"`, number(raw), number(raw[4:]), strconv.FormatFloat(float64(number(raw[8:]))/1000, 'f', -1, 64)), nil
}
