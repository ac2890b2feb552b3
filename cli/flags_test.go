package cli

import (
	"strings"
	"testing"
)

func TestByteSize_ParsesUnits(t *testing.T) {
	for text, want := range map[string]byteSize{"1": 1, "65536B": 65536, "500MB": 500e6, "2GiB": 2 << 30, "3 KiB": 3 << 10} {
		var got byteSize
		if err := got.Set(text); err != nil || got != want {
			t.Errorf("%q: got %d, %v; want %d", text, got, err, want)
		}
	}
	for text, want := range map[string]string{
		"": "whole number", "MB": "whole number", "-1": "whole number", "1.5GB": "whole number", "5Mb": "whole number",
		"0": "greater than 0", "9000000TiB": "too large", "99999999999999999999": "too large",
	} {
		if err := new(byteSize).Set(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}
