# For Rails: tells Latchkey that a request which failed and was rolled back is safe to retry.
#
# The rule: an error gets the header only if the action's transaction was rolled back, and the request did
# nothing that a rollback leaves behind. Without the header, the outcome stays unknown.

require "net/http"

class Rollbacks
  # Other statements may commit, as CREATE TABLE does in MySQL.
  UNDOABLE = /\A\s*(BEGIN|SELECT|INSERT|UPDATE|DELETE|WITH|SAVEPOINT|RELEASE|ROLLBACK)\b[^;]*\z/i
  # Code before the action may read, for example to find the user.
  READING = /\A\s*(SELECT|BEGIN|ROLLBACK)\b[^;]*\z/i
  # Postgres has refused the commit. One that fails for another reason may have succeeded.
  REFUSED = %w[SerializationFailure Deadlocked RecordNotUnique InvalidForeignKey].map { |name| "ActiveRecord::#{name}" }

  Watch = Struct.new(:connection, :rolled_back, :in_doubt)

  def self.current = Thread.current[:rollbacks] || Watch.new

  # Call this before anything that a rollback does not undo, such as a call to a provider.
  def self.cannot_roll_back = (current.in_doubt = true)

  # For `around_action`. Runs the action in one transaction.
  def self.around(_controller, &action)
    ActiveRecord::Base.connection_pool.with_connection do |connection|
      cannot_roll_back if connection.transaction_open?
      current.connection = connection
      connection.transaction(&action)
    end
  rescue StandardError
    current.rolled_back = true
    raise
  ensure
    current.connection = nil
  end

  def self.safe_statement?(event)
    return true if event[:name] == "SCHEMA"
    return READING.match?(event[:sql].b) unless current.connection
    return false unless event[:connection].equal?(current.connection)

    # What follows is outside the transaction, such as the statements of `after_rollback`.
    current.connection = nil if /\A\s*(COMMIT|ROLLBACK(?! TO ))/i.match?(event[:sql].b)
    UNDOABLE.match?(event[:sql].b) || (event[:sql] == "COMMIT" && REFUSED.include?(event[:exception]&.first))
  end

  ActiveSupport::Notifications.subscribe("sql.active_record") { |*, event| cannot_roll_back unless safe_statement?(event) }
  ActiveSupport::Notifications.subscribe(/\A(enqueue.*\.active_job|deliver\.action_mailer)\z/) { cannot_roll_back }
  Net::HTTP.prepend(Module.new do
    def request(...)
      Rollbacks.cannot_roll_back
      super
    end
  end)

  def initialize(app)
    @app = app
  end

  def call(env)
    watch = Thread.current[:rollbacks] = Watch.new
    status, headers, body = @app.call(env)
    headers["idempotency-outcome"] = "not_done" if status >= 400 && watch.rolled_back && !watch.in_doubt
    [status, headers, body]
  ensure
    Thread.current[:rollbacks] = nil
  end
end

Rails.application.config.middleware.insert_before 0, Rollbacks
