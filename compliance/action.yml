name: keyhost compliance
description: Judges key providers and other components with keyhost's compliance suite
inputs:
  components:
    description: The components, as paths or patterns, separated by spaces or lines
    default: "*.wasm"
  cases:
    description: The case file, where it is not NAME.compliance.toml beside NAME.wasm
  grants:
    description: "What an operator grants them: secrets, choose_keys, network"
  mock:
    description: The URL of a loopback server for components that make HTTP requests
  strict:
    description: Whether warnings fail, too
    default: "true"
runs:
  using: composite
  steps:
    - name: Install keyhost
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/install.sh"
      env:
        # Empty for an action of the repository itself.
        REPOSITORY: ${{ github.action_repository || github.repository }}
    - name: Judge
      shell: bash
      run: bash "$GITHUB_ACTION_PATH/action.sh"
      env:
        COMPONENTS: ${{ inputs.components }}
        CASES: ${{ inputs.cases }}
        GRANTS: ${{ inputs.grants }}
        MOCK: ${{ inputs.mock }}
        STRICT: ${{ inputs.strict }}
