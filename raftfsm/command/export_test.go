package command

// CountCommands walks over encoded commands and checks their framing.
func CountCommands(commands []byte) (int, error) {
	it := Iter{b: commands}
	var c Command
	for n := 0; ; n++ {
		ok, err := it.Next(&c)
		if err != nil || !ok {
			return n, err
		}
	}
}
