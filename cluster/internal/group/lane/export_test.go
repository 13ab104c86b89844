package lane

// TryAdd adds a command that may be lost. It reports false if the lane is full.
func (l *Lane) TryAdd(encode func(dst []byte) []byte) bool {
	return l.addNow(encode, nil, l.Capacity())
}
