package rule

import (
	"strings"
	"testing"
)

func TestByteFunctions(t *testing.T) {
	for source, want := range map[string]string{
		`[uint8(b, 0), int8(b, 0), int16be(b, 0), int16le(b, 1), uint16le(b, 0)]`: `[255,-1,-2,510,65279]`,
		`[int24be(b, 0), uint24le(b, 0)]`:                                         `[-511,130815]`,
		`[int32be(b, 0), uint32le(b, uint8(b, 2))]`:                               `[-130815,16843262]`,
		`uint64be(hexBytes("ffffffffffffffff"), 0)`:                               `18446744073709551615`,
		`float32be(hexBytes("41aa6666"), 0)`:                                      `21.3`,
		`float64le(hexBytes("000000000000f83f"), 0)`:                              `1.5`,
		`toHex(base64Bytes("_w")) + toHex(base64Bytes("/w==")) + toHex(b[1:3])`:   `fffffe01`,
		`int16be(b, 4)`:      `failed: line 1: int16be at offset 4 is outside the 5 bytes`,
		`int8(b, -1)`:        `failed: line 1: int8 at offset -1`,
		`int16be("AAAA", 0)`: `failed: line 1: int16be needs bytes`,
		`hexBytes("xy")`:     `failed: line 1: hexBytes`,
	} {
		if got := outcome(`=let b = hexBytes("fffe010101"); `+source, ""); !strings.HasPrefix(got, want) {
			t.Errorf("%s gives %s, want %s", source, got, want)
		}
	}
}

func TestVariablesMayHideNewerNames(t *testing.T) {
	got := outcome(`=let item = 1; let qos = 2; let int8 = 3; let username = 4; item + qos + int8 + username`, "")
	if got != "10" {
		t.Error(got)
	}
}
