# Terraform: plan for a pull request; apply on main after approval.
# facts: pr=main changed=infra/eu/main.tf
# facts: changed=infra/eu/main.tf
name: infra
image: hashicorp/terraform:1.13
env: {TF_IN_AUTOMATION: "1"}
x-stacks: &stacks {stack: [eu, us]}
jobs:
  plan:
    matrix: *stacks
    when: {path: "infra/**"}
    secrets: [CLOUD_READ]
    steps:
      - name: plan
        env: {DIR: "infra/${matrix.stack}"}
        commands:
          - cd "$DIR"
          - terraform init -input=false
          - terraform plan -input=false -out "plan-${matrix.stack}"
    artifacts: {paths: ["infra/${matrix.stack}/plan-${matrix.stack}"], expire_in: 1d}
  apply:
    needs: [plan]
    matrix: *stacks
    when: {event: push, branch: main, path: "infra/**", manual: true}
    secrets: [CLOUD_WRITE]
    on_node_loss: fail
    concurrency: {group: "terraform-${matrix.stack}"}
    steps:
      - {name: apply, command: "cd \"infra/${matrix.stack}\" && terraform apply -input=false \"plan-${matrix.stack}\""}
