# A deployment in two stages; the second requires approval.
# facts: event=manual input.target=staging input.dry-run=true
# facts: event=manual input.target=moon
# facts: branch=dev
name: "deploy ${inputs.target}"
image: alpine:3.22
when: {branch: main}
inputs:
  target: {type: choice, options: [staging, production], default: staging, description: "Where to?"}
  dry-run: {type: boolean, default: false}
  replicas: {type: number, default: 3}
secrets: [KUBE_CONFIG]
on_node_loss: fail
jobs:
  staging:
    concurrency: {group: staging, cancel_in_progress: false}
    labels: {zone: dmz}
    steps:
      - {name: apply, dependencies: [kubectl], command: "./deploy.sh staging --replicas ${inputs.replicas} --dry-run=${inputs.dry-run}"}
      - {name: smoke, command: ./smoke.sh staging, retry: {max: 3, exit_codes: 75, backoff: 10s}}
  production:
    needs: [staging]
    when: {branch: main, manual: true}
    concurrency: production
    labels: {zone: dmz}
    timeout: 30m
    steps:
      - {name: apply, dependencies: [kubectl], command: ./deploy.sh production}
      - {name: roll-back, when: on_failure, command: ./rollback.sh}
      - {name: notify, when: always, secrets: [CHAT_URL], command: "./notify.sh \"production of $NARWHAL_COMMIT\""}
