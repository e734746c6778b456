// Package yamlfile reads the YAML files that people write: settings, tokens and scenarios.
//
// It does not guess types from how a value looks. A value is text as it was typed, until its reader
// asks for a number or a boolean: "no" is a zone in one place and false in another, and 010 is an
// id or the number ten. Several documents are read as one. Anchors and merge keys work; repeated
// keys and unknown tags are errors. Errors name the line, and the caller adds the file.
package yamlfile
