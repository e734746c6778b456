package datadir

import "encoding/json"

const hostNamesFile = "names"

// Names returns the IP addresses that host names last had. They are only hints, so it returns none if
// their file is damaged.
func (d *Dir) Names() map[string][]string {
	var names map[string][]string
	if _, err := readJSON(d.filePath(hostNamesFile), &names); err != nil {
		return nil
	}
	return names
}

// SetNames stores the IP addresses of host names.
func (d *Dir) SetNames(names map[string][]string) error {
	line, err := json.Marshal(names)
	if err != nil {
		return err
	}
	return d.writeLine(hostNamesFile, string(line))
}
