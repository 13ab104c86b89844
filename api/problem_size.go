package api

import "strings"

// These limits keep a problem short, whatever the size of its request.
const (
	maxProblemErrors = 20      // of a validation
	maxProblemText   = 2 << 10 // bytes of a detail, a message or a location
	maxProblemValue  = 128     // bytes of a string that an error repeats
)

// shorten limits the texts of a problem, which may quote the request.
func (p *problem) shorten() {
	p.Detail, p.Instance = shortText(p.Detail), shortText(p.Instance)
	for i := range p.Errors {
		d := &p.Errors[i]
		d.Location, d.Message = shortText(d.Location), shortText(d.Message)
		if _, text := d.Value.(string); text { // others are reports, or have passed shortValue
			d.Value = shortValue(d.Value)
		}
	}
}

// shortText drops the middle of a long text, because the reason often follows a quotation.
func shortText(text string) string {
	if len(text) <= maxProblemText {
		return text
	}
	const gap = " ... "
	const half = (maxProblemText - len(gap)) / 2
	return strings.ToValidUTF8(text[:half]+gap+text[len(text)-half:], "")
}

// shortValue returns a value of a request if an error may repeat it, and nil for a list, an object or a long string.
func shortValue(v any) any {
	switch v := v.(type) {
	case string:
		if len(v) <= maxProblemValue {
			return v
		}
	case bool, float64, int, int8, int16, int32, int64, uint, uint8, uint16, uint32, uint64:
		return v
	}
	return nil
}
