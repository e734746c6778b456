// Checks the documents of a node against the schemas of the OpenAPI specification.
const parser = require("@apidevtools/swagger-parser");

for (const name of ["openapi.json", "openapi-3.0.json"]) {
  fetch(`${process.env.HOLDFAST_ADDR}/${name}`)
    .then((response) => response.json())
    .then((document) => parser.validate(document))
    .then((document) => console.log(`${name} is valid OpenAPI ${document.openapi}`));
}
