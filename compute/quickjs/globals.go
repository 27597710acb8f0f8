package quickjs

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tetratelabs/wazero/api"

	"github.com/selvedge-db/selvedge/compute/globals"
)

// globalsID is the function id with which the scripts of package globals call the host.
const globalsID = 2

var (
	errNoMemory   = errors.New("out of memory")
	errInputBytes = fmt.Errorf("the input is too large: at most %d MiB can be processed at once", globals.MaxInputBytes>>20)
)

// globalsBridge passes values between the scripts of package globals and their native operations.
// scripts/native.js describes the protocol.
type globalsBridge struct {
	instance     *Instance
	native       globals.Native
	exports      map[string]api.Function // handles for calls while the engine runs
	loadWarnings Log                     // warnings from the module's top level, kept for the log of the first call
	runTask      uint32                  // the address of the function that runs a task; see tasks.go
	queuedTasks  int
}

// attach sets the state that is outside the instance's memory, and so in no snapshot.
func (b *globalsBridge) attach(i *Instance) {
	b.instance, b.native.Stopped, b.exports = i, i.mustStop, map[string]api.Function{}
}

// install declares the globals in a new instance of the module source.
func (b *globalsBridge) install(i *Instance, source string) error {
	b.attach(i)
	if err := i.writeBuffer([]byte("host")); err != nil {
		return err
	}
	host, err := i.callExport("QTS_NewFunction", uint64(i.context), uint64(i.buffer), 0, 0, globalsID)
	if err != nil {
		return err
	}
	comparesLocales := i.undefined
	if globals.MayCompareLocales(source) {
		comparesLocales = b.call("QTS_GetTrue")
	}
	_, thrown, err := i.callJS(i.engine.snapshot.boot, host, comparesLocales)
	if thrown != 0 {
		return errors.New("the globals could not be declared")
	}
	return err
}

// preloadHTTP loads the globals that a web framework uses in most requests, so that the snapshot of a shared script has them compiled.
func (i *Instance) preloadHTTP(script string) error {
	if !strings.Contains(script, "new Response(") || !strings.Contains(script, ".body") {
		return nil
	}
	result, err := i.eval("selvedge", "Response, ReadableStream, URL, TextEncoder", asScript)
	if err != nil {
		return err
	}
	return i.free(result)
}

// call calls an export of the module. If the engine fails, the result is 0 and the instance is broken.
func (b *globalsBridge) call(name string, arguments ...uint32) uint32 {
	if b.exports[name] == nil {
		b.exports[name] = b.instance.module.ExportedFunction(name)
	}
	var wide [len(b.instance.stack)]uint64
	for n, argument := range arguments {
		wide[n] = uint64(argument)
	}
	result, _ := b.instance.callFast(b.exports[name], wide[:len(arguments)]...)
	return result
}

// handleHostCall answers a call of the host function. It returns the address of a value, or 0 if memory ran out.
func (b *globalsBridge) handleHostCall(argc, argv uint32) uint32 {
	result, err := b.run(argc, argv)
	if source, ok := result.(scriptSource); ok && err == nil {
		return b.evaluate(source)
	}
	switch {
	case b.instance.mustStop():
		return b.newString(nil)
	case errors.Is(err, errNoMemory):
		return 0
	case err != nil:
		return b.newString([]byte("!" + err.Error()))
	}
	if data, ok := result.([]byte); ok {
		return b.newBuffer(data)
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(result) // results are plain data
	return b.newString(text.Bytes())
}

// scriptSource is a result that the engine evaluates.
type scriptSource string

func (b *globalsBridge) run(argc, argv uint32) (any, error) {
	operation, err := b.readString(argv)
	if err != nil {
		return nil, err
	}
	if !isPureOperation(string(operation)) {
		b.instance.impure, b.instance.current.varies = true, true
	}
	options, err := b.readString(argv + valueBytes)
	if err != nil {
		return nil, err
	}
	switch string(operation) {
	case "monotonic": // no finer than Date.now, because functions share the machine
		return b.instance.engine.clock.Monotonic().Milliseconds(), nil
	case "queueTask", "watchRejections":
		return nil, b.requestTasks(string(operation), argv+2*valueBytes)
	case "script":
		source, err := globals.Script(string(options))
		return scriptSource(source), err
	case "unsupported":
		return nil, b.reportUnsupported(options)
	}
	var data globals.Buffers
	for n := range min(len(data), int(argc)-2) {
		if data[n], err = b.readBuffer(argv + uint32(2+n)*valueBytes); err != nil {
			return nil, err
		}
	}
	return b.native.Run(string(operation), options, data)
}

// reportUnsupported reports a locale option that has no effect: as an error with Options.Strict, and otherwise as a warning.
func (b *globalsBridge) reportUnsupported(encoded []byte) error {
	var report struct{ Message, Effect string }
	if err := json.Unmarshal(encoded, &report); err != nil {
		return err
	}
	if b.instance.strict {
		return errors.New(report.Message)
	}
	log := &b.instance.current.logs
	if b.instance.current.loading {
		log = &b.loadWarnings
	}
	line := Line{Level: "warn", Text: report.Message + "; " + report.Effect + " (the deployment option strict makes this an error)"}
	if !slices.Contains(log.lines, line) {
		log.Add(line.Level, line.Text)
	}
	return nil
}

func (b *globalsBridge) readString(value uint32) ([]byte, error) {
	address := b.call("QTS_GetString", b.instance.context, value)
	if address == 0 {
		return nil, errNoMemory
	}
	defer b.call("QTS_FreeCString", b.instance.context, address)
	memory := b.instance.module.Memory()
	rest, _ := memory.Read(address, memory.Size()-address)
	text, _, _ := bytes.Cut(rest, []byte{0})
	if len(text) > globals.MaxInputBytes {
		return nil, errInputBytes
	}
	return bytes.Clone(text), nil
}

func (b *globalsBridge) readBuffer(value uint32) ([]byte, error) {
	size := b.call("QTS_GetArrayBufferLength", b.instance.context, value)
	if size == 0 {
		return nil, nil
	}
	if size > globals.MaxInputBytes {
		return nil, errInputBytes
	}
	address := b.call("QTS_GetArrayBuffer", b.instance.context, value) // a copy
	if address == 0 {
		return nil, errNoMemory
	}
	defer b.call("free", address)
	data, _ := b.instance.module.Memory().Read(address, size)
	return bytes.Clone(data), nil
}

// allocate copies data and a terminating zero into the module. It returns 0 if memory ran out.
func (b *globalsBridge) allocate(data []byte) uint32 {
	address := b.call("malloc", uint32(len(data))+1)
	if memory := b.instance.module.Memory(); address != 0 {
		memory.Write(address, data)
		memory.WriteByte(address+uint32(len(data)), 0)
	}
	return address
}

func (b *globalsBridge) newString(text []byte) uint32 {
	address := b.allocate(text)
	if address == 0 {
		return 0
	}
	defer b.call("free", address)
	return b.call("QTS_NewString", b.instance.context, address)
}

func (b *globalsBridge) newBuffer(data []byte) uint32 {
	address := b.allocate(data)
	if address == 0 {
		return 0
	}
	return b.call("QTS_NewArrayBuffer", b.instance.context, address, uint32(len(data))) // the buffer owns the memory
}

// evaluate compiles a script under the prelude's file name, which keeps its frames out of stack traces.
func (b *globalsBridge) evaluate(source scriptSource) uint32 {
	const name = "selvedge\x00"
	address := b.allocate([]byte(name + source))
	if address == 0 {
		return 0
	}
	defer b.call("free", address)
	return b.call("QTS_Eval", b.instance.context, address+uint32(len(name)), uint32(len(source)), address, 0, asScript)
}
