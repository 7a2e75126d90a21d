#!/bin/sh
# install.sh VENV PACKAGE: checks the package in the folder PACKAGE and this program, builds a wheel, and installs that.
# VENV is a virtual environment with the packages of requirements.txt. Nothing is written outside it.
set -eu
venv=$(realpath "$1") program=$(dirname "$(realpath "$0")")
export RUFF_NO_CACHE=true MYPY_CACHE_DIR="$venv/mypy-cache" PYTHONDONTWRITEBYTECODE=1
cd "$2"
"$venv/bin/ruff" check --config pyproject.toml --config "src = ['src', 'tests', '$program']" . "$program"
"$venv/bin/ruff" format --config pyproject.toml --check . "$program"
"$venv/bin/mypy" --strict src tests "$program"
"$venv/bin/pip" wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$venv/wheels" .
"$venv/bin/pip" install --quiet --no-index --no-deps --force-reinstall "$venv"/wheels/ottla-*.whl
