"use strict";
// The JSON of the HTTP API, as far as the package uses it. `/api/v1/openapi.json` describes all of it.
Object.defineProperty(exports, "__esModule", { value: true });
